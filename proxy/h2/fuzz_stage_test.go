package h2

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"

	"etcdops/scripts/testkit/testnet"
)

// fuzzStage is a relay with one member. The test takes the member's part: see play.
type fuzzStage struct {
	*rig
	far    chan testnet.Conn // connections to the member, except the director's probes
	before int               // number of goroutines before the play
}

func newFuzzStage(t *testing.T) *fuzzStage {
	stage := &fuzzStage{far: make(chan testnet.Conn, 100)}
	stage.rig = startFuzzRig(t, stage.accept)
	stage.before = goroutines()
	return stage
}

func (stage *fuzzStage) accept(nc testnet.Conn) {
	first := make([]byte, len(Preface))
	if _, err := io.ReadFull(nc, first); err != nil || string(first) != Preface {
		_, _ = io.WriteString(nc, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")
		nc.Close()
		return
	}
	_ = http2.NewFramer(nc, nil).WriteSettings()
	stage.far <- nc
}

func (stage *fuzzStage) member() *fuzzEnd {
	synctest.Wait()
	select {
	case nc := <-stage.far:
		e := newFuzzEnd(nc)
		go e.listen()
		return e
	default:
		return nil
	}
}

// bounded returns an error if a queue holds more than its sender's window allows.
func (stage *fuzzStage) bounded() error {
	for _, p := range stage.relay.poolList() {
		for _, m := range p.list() {
			m.mu.Lock()
			for _, hs := range m.streams {
				if n := hs.q.Len(); n > clientWindow {
					m.mu.Unlock()
					return fmt.Errorf("%d bytes wait for a member", n)
				}
			}
			m.mu.Unlock()
		}
	}
	for _, cc := range stage.relay.clientConnList() {
		cc.mu.Lock()
		queued, streams := cc.queued, len(cc.streams)
		cc.mu.Unlock()
		if queued > streams*streamWindow+int(stage.relay.Memory.Windows.Load()) {
			return fmt.Errorf("%d bytes wait for a client with %d streams and %d bytes of larger windows", queued, streams, stage.relay.Memory.Windows.Load())
		}
	}
	return nil
}

func memberStreams(r *Relay) (n int) {
	for _, p := range r.poolList() {
		for _, m := range p.list() {
			m.mu.Lock()
			n += len(m.streams)
			m.mu.Unlock()
		}
	}
	return n
}

func (stage *fuzzStage) empty() bool {
	for len(stage.far) > 0 { // opened for requests that have already ended
		(<-stage.far).Close()
	}
	for _, p := range stage.relay.poolList() {
		if len(p.list()) > 0 {
			return false
		}
	}
	return stage.relay.Memory.Used() == 0 && goroutines() <= stage.before+fuzzGoroutines
}

// goroutines counts with the world stopped. runtime.NumGoroutine includes ended ones while the garbage collector frees
// their stacks (runtime/mgcmark.go, markrootFreeGStacks), and that can outlast any wait in simulated time.
func goroutines() int { return 1 + bytes.Count(stacks(), []byte("\n\ngoroutine ")) }
