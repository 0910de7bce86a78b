package h1

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/testnet"
)

// logLines receives each line of a log.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// If a member connection ends after a long silence, the log has the time and the likely cause. Only the time since the last
// data counts.
func TestLogOfAConnectionThatEndsAfterSilence(t *testing.T) {
	const (
		watch, lock = "/v3/watch", "/v3/lock/lock"
		event       = "2\r\n{}\r\n"
	)
	for name, test := range map[string]struct {
		path    string
		events  int // one in each second, before the silence
		silence time.Duration
		isReset bool
	}{
		"a watch is closed":        {watch, 5, 50 * time.Second, false},
		"a watch is reset":         {watch, 5, 50 * time.Second, true},
		"a lock is closed":         {lock, 0, 50 * time.Second, false},
		"a lock is reset":          {lock, 0, 50 * time.Second, true},
		"a busy watch is closed":   {watch, 50, 0, false},
		"a busy watch is reset":    {watch, 50, 0, true},
		"a lock is closed at once": {lock, 0, 0, false},
		"a lock is reset at once":  {lock, 0, 0, true},
	} {
		testnet.SimulateCase(t, name, func(t *testing.T) {
			p := newPeer(t, func(c net.Conn, req *http.Request) bool {
				if req.URL.Path != test.path { // a check of the member
					return respond(ok("{}"))(c, req)
				}
				_, _ = io.Copy(io.Discard, req.Body)
				if test.path == watch {
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
				}
				for range test.events {
					time.Sleep(time.Second)
					_, _ = io.WriteString(c, event)
				}
				time.Sleep(test.silence)
				if test.isReset {
					_ = c.(*memnet.Conn).SetLinger(0)
				}
				return false
			})
			log := make(logLines, 10)
			g := newRig(t, func(r *Relay) { r.Logger = slog.New(slog.NewTextHandler(log, nil)) }, p.url)

			c := g.dial(t)
			c.send("POST " + test.path + " HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
			_, _ = io.Copy(io.Discard, c.head("POST").Body)

			switch line := <-log; {
			case test.silence > 0 && (!strings.Contains(line, "after 50s without data") || !strings.Contains(line, "load balancer")):
				t.Errorf("the log lacks the time or the cause: %s", line)
			case test.silence == 0 && strings.Contains(line, "load balancer"):
				t.Errorf("the log blames a load balancer: %s", line)
			}
		})
	}
}
