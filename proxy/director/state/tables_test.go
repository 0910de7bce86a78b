package state

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"etcdops/discover/remote"
	"etcdops/proxy/stats"
)

func TestGate(t *testing.T) {
	const ms = time.Millisecond
	stop, crash := Hold{ID: 1}, Hold{ID: 2, Endpoint: 7}
	check := Hold{ID: 4, Endpoint: 7, Cause: stats.NoAnswer, isLeaderless: true}
	for name, test := range map[string]struct {
		holds []Hold
		state State
		write Write
		want  string
	}{
		"no hold":                      {nil, Serving, Write{Timeout: time.Hour}, "sent"},
		"another member's":             {[]Hold{{ID: 3, Endpoint: 8}}, Serving, Write{Timeout: time.Hour}, "sent"},
		"a crash":                      {[]Hold{crash}, Serving, Write{Timeout: time.Hour}, "2 for 1h0m0s"},
		"all members are down":         {[]Hold{crash}, Down, Write{Timeout: time.Hour}, "sent"},
		"no memory":                    {[]Hold{crash}, Serving, Write{Timeout: time.Hour, IsFull: true}, "sent"},
		"at the deadline":              {[]Hold{crash}, Degraded, Write{Timeout: 200 * ms, Waited: 200 * ms}, "2 for 0s"},
		"its leader check":             {[]Hold{check}, Serving, Write{Timeout: time.Hour, LeaderCheck: 4}, "4 for 1h0m0s"},
		"a second one":                 {[]Hold{check}, Serving, Write{Timeout: time.Hour, LeaderCheck: 3}, "sent"},
		"it wants the member's error":  {[]Hold{check}, Serving, Write{Timeout: time.Hour, LeaderCheck: 4, DemandsLeader: true}, "sent"},
		"a stop":                       {[]Hold{stop, crash}, Serving, Write{Timeout: 200 * ms}, "1 for 100ms"},
		"a stop, after half the time":  {[]Hold{stop}, Serving, Write{Timeout: 200 * ms, Waited: 100 * ms}, "sent"},
		"a crash that looked like one": {[]Hold{stop, crash}, Serving, Write{Timeout: 200 * ms, Waited: 100 * ms}, "2 for 100ms"},
	} {
		got, s := "sent", Snapshot{holds: test.holds}
		if h, left := s.Gate(&Status{Routing: Routing{ID: 7, State: test.state}}, test.write); h != nil {
			got = fmt.Sprint(h.ID, " for ", left)
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// One client's failures cost the others nothing until they eject a member.
func TestFailuresThatChangeNothing(t *testing.T) {
	s := newScript(t, Preference{})
	s.run("serving m1 m2")
	generation, failed := s.last.Snapshot.Generation, s.event("call-failed", s.ids["m1"], []string{"kv/put"}).(CallFailed)
	for _, step := range []struct {
		line      string
		isAwaited bool
	}{{"call-failed m1 kv/put", false}, {"answer m1 read ok", false}, {"call-served m1 kv/put", true}} {
		s.run(step.line)
		if now := s.last.Snapshot; now.AwaitsFailure(failed) != step.isAwaited || now.Generation != generation {
			t.Errorf("after %q: awaited is %v, in generation %d", step.line, now.AwaitsFailure(failed), now.Generation)
		}
	}
}

// Only silence drains a member. After the other errors, it has exited or is completing its calls.
func TestIsSilence(t *testing.T) {
	for err, want := range map[error]bool{
		&DialError{Step: "dial", Err: syscall.ECONNREFUSED}: false, remote.ErrClosed: false, net.ErrClosed: false, ErrGone: false,
		&DialError{Step: "dial", Err: syscall.ECONNRESET}: false, &DialError{Step: "TLS handshake", Err: io.EOF}: false,
		&DialError{Step: "dial", Err: os.ErrDeadlineExceeded}: true, ErrOthersAnswer: true,
	} {
		if isSilence(err) != want || isSilence(fmt.Errorf("%w: a hint", err)) != want {
			t.Errorf("%v: want %v", err, want)
		}
	}
}

// After any events in any order, the machine returns to rest once all probes succeed: all members serve, no write
// waits, and only the links are open.
func TestRandomEventsSettle(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, random := newScript(t, Preference{}), rand.New(rand.NewPCG(seed, 0))
			s.run("list m1 m2 m3")
			for range 200 {
				s.run(s.randomLine(random))
			}

			clear(s.usage)
			s.run("list m1 m2 m3 +tunnel")
			for _, e := range s.last.Snapshot.Endpoints {
				s.step(DefragNotice{Link: e.Link}, "")
			}
			for range 12 {
				s.run("wait 1m")
				isQuestion := func(p Probe) bool { return p.Question != "link" }
				for open := Filter(s.probes, isQuestion); len(open) > 0; open = Filter(s.probes, isQuestion) {
					s.step(s.answer(open[0].Endpoint, open[0].Question, []string{"ok", ""}), "")
				}
			}
			if s.last.Snapshot.Health.Healthy != 3 || len(s.probes) != 3 || len(s.m.probes)+len(s.m.holds())+len(s.m.removed) > 0 {
				t.Errorf("got %v, with the probes %v", s.shown, s.probes)
			}
		})
	}
}

func (s *script) randomLine(random *rand.Rand) string {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	name := pick("m1", "m2", "m3", "tunnel")
	lines := []string{
		"wait " + pick("5ms", "200ms", "2s", "20s"),
		pick("list m1 m2 m3 +tunnel", "list m1 +tunnel +vpn", "list m1 m2 m3"),
		"usage " + name + pick(" sessions=1", " writes=1", " stored=1"),
		pick("check-requested ", "ping-requested ", "loop-detected ", "exit-seen ", "leader-check ", "catch-up ") + name,
		"slow-write " + name + " 1s",
		pick("call-failed ", "call-overdue ", "call-stuck ", "call-served ", "no-api ", "gateway-lost ") + name + pick(" kv/put", " lease/keepalive"),
	}
	if s.last.Snapshot.HoldAt(s.last.Snapshot.Find(s.ids[name]), true) != nil {
		lines = append(lines, "write-waits "+name)
	}
	for _, p := range s.probes {
		switch name := s.names[p.Endpoint]; {
		case s.ids[name] != p.Endpoint: // the name belongs to a newer endpoint
		case p.Question == "link":
			lines = append(lines, pick("link-ended ", "link-silent ", "goaway ", "defrag-notice ")+name+pick("", " broken", " begins"))
		default:
			result := pick("ok", "ok proxy", "ok 2s leader=1", "ok term=9", "timeout", "refused", "no-leader", "no-read", "leaderless")
			lines = append(lines, fmt.Sprint("answer ", name, " ", p.Question, " ", result))
		}
	}
	return pick(lines...)
}
