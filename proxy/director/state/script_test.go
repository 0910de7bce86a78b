package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
	"etcdops/scripts/testkit/screentest"
)

// The files in testdata are scripts. Each line is an event; the indented lines below it are the actions that follow, and
// the changes of the snapshot. "go test -update" writes those. A line with "---" begins again with a new machine.
//
//	serving m1 m2             the members, after their first checks and without the output
//	list m1 m2 +tunnel        a member list; + marks a fallback
//	wait 1s                   lets time pass
//	answer m1 check WORD…     ends the member's probe with that question; see results
//	usage m1 WORD=N…          sets sessions, writes, sent, stored or usual-ms
//	EVENT m1 [ARGUMENT]       see script.event

func TestScripts(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txt")
	if len(paths) == 0 {
		t.Fatal("no scripts")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var got strings.Builder
			s := newScript(t, Preference{})
			for line := range strings.Lines(string(want)) {
				switch {
				case line[0] == '\t':
					continue
				case strings.HasPrefix(line, "---"):
					s = newScript(t, Preference{})
				case line[0] != '#' && line != "\n":
					line += s.run(line)
				}
				got.WriteString(line)
			}
			screentest.Compare(t, path, got.String())
		})
	}
}

var results = map[string]Result{
	"ok":         {},
	"leaderless": {IsLeaderless: true},
	"timeout":    {Err: ErrTimeout},
	"outrun":     {Err: ErrOthersAnswer},
	"no-read":    {Err: ErrTimeout, Reached: true},
	"no-leader":  {Err: errors.New("no leader"), Reached: true},
	"refused":    {Err: &DialError{"URL", "dial", syscall.ECONNREFUSED}},
	"closed":     {Err: remote.ErrClosed},
	"expired":    {Err: &DialError{"URL", "TLS handshake", errors.New("expired")}},
	"loop":       {Err: ErrLoop},
}

// script is a machine with a clock, and with the probes that it has started.
type script struct {
	t         *testing.T
	m         *Machine
	now       time.Time
	last      Output
	usage     map[ID]Usage
	ids       map[string]ID
	names     map[ID]string
	probes    []Probe // including links
	forgotten []ID
	shown     []string
	output    strings.Builder
}

// noChance shuffles nothing, and makes each jitter as long as possible.
type noChance struct{}

func (noChance) Uint64() uint64 { return math.MaxUint64 }

func newScript(t *testing.T, prefer Preference) *script {
	return &script{
		t: t, m: New(Config{FailureWait: 5 * time.Second, Prefer: prefer}, rand.New(noChance{})), now: time.Unix(1e9, 0),
		usage: map[ID]Usage{}, ids: map[string]ID{}, names: map[ID]string{0: "all"},
	}
}

// run returns the output of a line.
func (s *script) run(line string) string {
	s.output.Reset()
	switch words := strings.Fields(line); words[0] {
	case "serving":
		s.step(listOf(words[1:]), "")
		for s.probes[0].Question == Check {
			s.run("answer " + s.names[s.probes[0].Endpoint] + " check ok")
			slices.SortStableFunc(s.probes, func(a, b Probe) int { return cmp.Compare(a.Question, b.Question) })
		}
		return ""
	case "list":
		s.step(listOf(words[1:]), "")
	case "wait":
		began := s.now
		end := began.Add(duration(words[1]))
		for at := s.last.WakeAt; !at.IsZero() && !at.After(end); at = s.last.WakeAt {
			s.now = at
			s.step(Tick{}, fmt.Sprintf("%v: ", at.Sub(began).Round(time.Millisecond)))
		}
		s.now = end
	default:
		s.step(s.event(words[0], s.ids[words[1]], append(words[2:], "")), "")
	}
	return s.output.String()
}

func listOf(names []string) (u ListUpdated) {
	for _, name := range names {
		name, isFallback := strings.CutPrefix(name, "+")
		m := member.Member{ID: memberID(name), Name: name, ClientURLs: []string{"http://" + name + ":1"}}
		if isFallback {
			u.Fallbacks = append(u.Fallbacks, m)
		} else {
			u.Members = append(u.Members, m)
		}
	}
	return u
}

func memberID(name string) member.MemberID {
	id, _ := strconv.Atoi(name[1:])
	return member.MemberID(id)
}

func duration(text string) time.Duration {
	d, _ := time.ParseDuration(text)
	return d
}

// number returns N if there is an argument key=N.
func number(args []string, key string) (n int64) {
	for _, arg := range args {
		_, _ = fmt.Sscanf(arg, key+"=%d", &n)
	}
	return n
}

func (s *script) event(name string, id ID, args []string) Event {
	kind := Kind{stats.JSON, policy.CallAt("/v3/" + args[0])}
	link := func() ProbeID { return s.probes[s.find(id, "link")].ID }
	switch name {
	case "answer":
		return s.answer(id, Question(args[0]), args[1:])
	case "usage":
		writes := number(args, "writes")
		s.usage[id] = Usage{
			Sessions: number(args, "sessions"), OpenCalls: writes, OpenWrites: writes,
			Sent: uint64(number(args, "sent")), Stored: uint64(number(args, "stored")),
			UsualDelay: time.Duration(number(args, "usual-ms")) * time.Millisecond,
		}
		return Tick{}
	case "client-left":
		s.usage[id] = Usage{LastSession: s.now}
		return Tick{}
	case "link-ended":
		return LinkEnded{link(), args[0] == "broken"}
	case "link-silent":
		return LinkSilent{link(), s.now}
	case "goaway":
		return GoAway{link()}
	case "defrag-notice":
		return DefragNotice{link(), args[0] == "begins"}
	case "write-waits", "write-leaves":
		hold := s.last.Snapshot.HoldAt(s.last.Snapshot.Find(id), true)
		return WritesWaiting{hold.ID, map[string]int{"write-waits": 1, "write-leaves": -1}[name]}
	}
	event := map[string]Event{
		"check-requested": CheckRequested{id}, "check-now": CheckNow{id}, "ping-requested": PingRequested{id},
		"loop-detected": LoopDetected{id}, "exit-seen": ExitSeen{id}, "leader-check": LeaderCheckRequested{id},
		"pause": Pause{args[0] == "on"}, "pong": Pong{Endpoint: id, Took: duration(args[0])},
		"no-user-refused": NoUserRefused{id}, "pong-without-auth": Pong{Endpoint: id, RefusesNoUser: true},
		"certificate":    CertificateSeen{Endpoint: id, ChainEnds: s.now.Add(duration(args[0]))},
		"call-failed":    CallFailed{id, kind, member.Errors, s.now},
		"unacknowledged": Unacknowledged{id}, "call-overdue": CallOverdue{id, s.now}, "call-stuck": CallFailed{id, kind, member.NoAnswer, s.now},
		"slow-write":  SlowCall{id, stats.Write, duration(args[0])},
		"call-served": CallServed{id, kind}, "no-api": CallUnsupported{id, kind, member.NoAPI}, "gateway-lost": GatewayLost{id, kind},
		"catch-up":         CatchUpRequested{id, s.last.Snapshot.CatchUps},
		"defrag-requested": DefragRequested{id, uint64(id)}, "defrag-ended": DefragEnded{args[0] == "lost"},
	}[name]
	if event == nil {
		s.t.Fatalf("unknown event %q", name)
	}
	return event
}

func (s *script) find(id ID, q Question) int {
	i := slices.IndexFunc(s.probes, func(p Probe) bool { return p.Endpoint == id && p.Question == q })
	if i < 0 {
		s.t.Fatalf("%s has no %s: %v", s.names[id], q, s.probes)
	}
	return i
}

func (s *script) answer(id ID, q Question, args []string) Result {
	i := s.find(id, q)
	r, ok := results[args[0]]
	if !ok {
		s.t.Fatalf("unknown result %q", args[0])
	}
	r.Probe, r.Took = s.probes[i].ID, duration(args[1])
	r.Leader, r.Term = member.MemberID(number(args, "leader")), uint64(number(args, "term"))
	if !slices.Contains(args, "proxy") {
		r.Member = memberID(s.names[id])
	}
	r.OpenedLink = q == Check && r.Err == nil && s.probes[i].Link == 0
	if r.OpenedLink {
		s.probes[i].Question = "link"
	} else {
		s.probes = slices.Delete(s.probes, i, i+1)
	}
	return r
}

func (s *script) step(event Event, prefix string) {
	s.last = s.m.Step(s.now, maps.Clone(s.usage), event)
	var lines []string
	for _, a := range s.last.Actions {
		lines = append(lines, s.perform(a))
	}
	before := s.shown
	s.shown = s.describe(s.last.Snapshot)
	for i, line := range s.shown {
		if before == nil && i == 0 || before != nil && line != before[i] {
			lines = append(lines, line)
		}
	}
	for _, line := range lines {
		if line != "" {
			fmt.Fprintf(&s.output, "\t%s%s\n", prefix, line)
		}
	}
	if again := s.m.Step(s.now, maps.Clone(s.usage), Tick{}); again.Snapshot != s.last.Snapshot || again.Actions != nil || !again.WakeAt.Equal(s.last.WakeAt) {
		s.t.Errorf("after %#v, another Tick has changed something: %+v", event, again)
	}
}

// perform returns the line for an action, or "".
func (s *script) perform(action Action) string {
	if id := reflect.ValueOf(action).FieldByName("Endpoint"); id.IsValid() && slices.Contains(s.forgotten, ID(id.Uint())) {
		s.t.Errorf("%#v names a forgotten endpoint", action)
	}
	switch a := action.(type) {
	case AddEndpoint:
		s.ids[a.Member.Name], s.names[a.Endpoint] = a.Endpoint, a.Member.Name
	case Probe:
		s.probes = append(s.probes, a)
		return fmt.Sprintf("probe %s %s%s", s.names[a.Endpoint], a.Question, map[bool]string{true: ", on a new connection"}[a.NewConn])
	case CancelProbe:
		i := slices.IndexFunc(s.probes, func(p Probe) bool { return p.ID == a.ID })
		line := fmt.Sprintf("cancel %s %s", s.names[s.probes[i].Endpoint], s.probes[i].Question)
		if a.Cause != nil {
			return line + ": " + a.Cause.Error()
		}
		s.probes = slices.Delete(s.probes, i, i+1)
		return line
	case DrainCalls:
		return fmt.Sprintf("drain %s %s", s.names[a.Endpoint], []string{"movable", "retryable", "resumable", "pinned"}[a.Class-Movable])
	case ReleaseMember:
		return "release " + s.names[a.Endpoint]
	case ForgetEndpoint:
		if slices.ContainsFunc(s.probes, func(p Probe) bool { return p.Endpoint == a.Endpoint && p.Question == Check }) {
			s.t.Errorf("%s is forgotten during its check", s.names[a.Endpoint])
		}
		s.forgotten = append(s.forgotten, a.Endpoint)
		return "forget " + s.names[a.Endpoint]
	case ProbeConnections:
		return "probe the relays' connections"
	case Log:
		line := fmt.Sprint(a.Level, " ", a.Message)
		for pair := range slices.Chunk(a.Args, 2) {
			if pair[0] != "hint" {
				line += fmt.Sprintf("; %s=%v", pair...)
			}
		}
		return line
	}
	return ""
}

// describe returns one line for each part of a snapshot.
func (s *script) describe(snapshot *Snapshot) []string {
	var states, holds, ejected, caughtUp []string
	mark := func(is bool, word string) string { return map[bool]string{true: " " + word}[is] }
	for _, e := range snapshot.Endpoints {
		states = append(states, s.names[e.ID]+" "+e.State.String()+mark(e.IsRechecking, "(rechecking)")+mark(!e.isWarm, "(warming up)")+
			mark(e.IsStalled, "(stalled)")+mark(e.isSlow, "(slow)"))
		if e.CaughtUp > 0 {
			caughtUp = append(caughtUp, fmt.Sprint(s.names[e.ID], " ", e.CaughtUp))
		}
	}
	for _, h := range snapshot.holds {
		holds = append(holds, s.names[h.Endpoint]+" "+cmp.Or(string(h.Cause), "unconfirmed"))
	}
	if snapshot.IsPaused {
		holds = append(holds, "paused"+mark(snapshot.IsQuiet, "and quiet"))
	}
	for _, f := range snapshot.failures {
		if f.isEjected {
			ejected = append(ejected, s.names[f.endpoint]+mark(f.isConfirmed, "(confirmed)"))
		}
	}
	join := func(list []string) string { return cmp.Or(strings.Join(list, ", "), "none") }
	return []string{"states: " + join(states), "holds: " + join(holds), "ejected: " + join(ejected), "caught up: " + join(caughtUp)}
}
