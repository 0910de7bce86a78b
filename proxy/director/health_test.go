package director

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/wait"
)

// The log shows when a member's health changes, but not each new error text.
func TestHealthLog(t *testing.T) {
	var log strings.Builder
	d := unchecked(2)
	d.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "hint" {
			return slog.Attr{}
		}
		return a
	}}))
	const m1, m2 = "http://m1:2379", "http://m2:2379"
	noLeader := errors.New("no leader")
	for _, step := range []struct {
		url    string
		health health
		reason error
		log    string
	}{
		{m1, serving, nil, ""},
		{m2, serving, nil, ""},
		{m2, down, remote.ErrClosed, `level=WARN msg="endpoint down" endpoint="m2 http://m2:2379" error="connection closed without a response"`},
		{m2, down, &DialError{m2, "dial", errors.New("refused")}, ""},
		{m2, down, errOthersAnswer, ""},
		{m2, down, &DialError{m2, "TLS handshake", errors.New("expired")}, `level=WARN msg="endpoint down" endpoint="m2 http://m2:2379" error="TLS handshake http://m2:2379: expired"`},
		{m1, reachable, noLeader, `level=WARN msg="no member can serve writes" health="Writes fail: 1 of 2 members answers, and 2 are needed." error="no leader"`},
		{m1, reachable, noLeader, ""},
		{m2, reachable, noLeader, ""},
		{m2, serving, nil, "level=INFO msg=\"endpoint up again\" endpoint=\"m2 http://m2:2379\"\nlevel=INFO msg=\"writes work again\" health=\"1 of 2 members healthy.\""},
		{m1, serving, nil, ""},
	} {
		log.Reset()
		find(d, step.url).setHealth(step.health, step.reason)
		if got := strings.TrimSpace(log.String()); got != step.log {
			t.Errorf("%s %d %v: logged\n%s\nwant\n%s", step.url, step.health, step.reason, got, step.log)
		}
	}
}

// Waiting requests cause one check per FailureWait. The last request causes a check, too.
func TestRequestCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := unchecked(2)
		d.FailureWait = 5 * time.Second
		e := d.Endpoints()[0]
		e.setHealth(serving, nil)
		for i := range 100 { // 10 s
			e.RequestCheck()
			synctest.Wait()
			if got, want := len(e.request), 1-min(i%50, 1); got != want {
				t.Fatalf("%d checks after %d requests", got, i+1)
			}
			if len(e.request) > 0 {
				<-e.request
			}
			time.Sleep(100 * time.Millisecond)
		}
		synctest.Wait()
		if len(e.request) != 1 {
			t.Error("the last requests caused no check")
		}
	})
}

func TestDialVerifiesTheCluster(t *testing.T) {
	for name, test := range map[string]struct {
		serves, pinned uint64
		err            string
	}{
		"not pinned":         {serves: 8},
		"the pinned cluster": {serves: 7, pinned: 7},
		"another cluster":    {serves: 8, pinned: 7, err: ": a member of cluster 0000000000000008 answered instead of cluster 0000000000000007"},
		"no cluster ID":      {pinned: 7, err: ": the response has no cluster ID"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t)
			m.ClusterID.Store(test.serves)
			d := newDirector(t, nil)
			d.Update([]member.Member{{ClusterID: member.ClusterID(test.pinned), ID: 1, Name: "m", ClientURLs: []string{m.URL}}})
			e := d.Endpoints()[0]
			c, err := e.Dial(t.Context(), "http/1.1")
			if err == nil {
				_ = c.Close()
			}
			if test.err == "" && err == nil {
				return
			}
			var failed *DialError
			if !errors.As(err, &failed) || test.err == "" || !strings.HasSuffix(err.Error(), test.err) {
				t.Fatalf("got %v, want %q", err, test.err)
			}
			var foreign *member.WrongClusterError
			wait.Until(t, "the director has the same error", func() bool { return errors.As(e.Reason(), &foreign) == errors.As(err, &foreign) && !d.AnyUsable() })
		})
	}
}

// After a DNS change, a connection and the open link may reach different clusters.
func TestDialVerifiesTheAddress(t *testing.T) {
	right, wrong := newMember(t), newMember(t)
	wrong.ClusterID.Store(8)
	d := newDirector(t, nil)
	d.Update(members(right.URL))
	here := d.Endpoints()[0]
	wait.Until(t, "the member serves", func() bool { return here.is(serving) })
	e, err := d.newEndpoint(members(wrong.URL)[0], wrong.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	e.link.Store(here.link.Load()) // as if e's host name had resolved to right's address
	var foreign *member.WrongClusterError
	if _, err := e.Dial(t.Context(), "http/1.1"); !errors.As(err, &foreign) || foreign.Seen != 8 {
		t.Errorf("got %v", err)
	}
}
