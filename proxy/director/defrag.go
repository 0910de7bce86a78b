package director

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// Defrag is a defragmentation that this proxy has sent to a member. There is only one at a time, because
// the member serves nobody meanwhile. A member can't cancel it (server/etcdserver/api/v3rpc/maintenance.go).
// So the relays keep the request open if its client leaves or its endpoint is down, to learn when it ends.
type Defrag struct {
	e     *Endpoint
	began time.Time
}

// BeginDefrag blocks until no member is being defragmented, and then reserves that for this one. It returns
// an error for the client if giveUp reports true first. Otherwise, the caller must call End.
func (e *Endpoint) BeginDefrag(giveUp func() bool) (*Defrag, error) {
	for ; ; time.Sleep(holdInterval / 5) {
		f := &Defrag{e, time.Now()}
		if e.d.defrag.CompareAndSwap(nil, f) {
			e.d.Logger.Info("defragmentation requested", "endpoint", e.String())
			return f, nil
		}
		if other := e.d.defrag.Load(); other != nil && giveUp() {
			return nil, fmt.Errorf("etcdops: %s has not finished the defragmentation that began %v ago: try again later, with a longer time limit",
				other.e.MemberName, time.Since(other.began).Round(time.Second))
		}
	}
}

// End allows the next defragmentation. If the member may still be working, because its response was
// lost, that only happens once it answers reads again, has exited, or has left the cluster. f may be nil.
func (f *Defrag) End(mayContinue bool) {
	if f == nil {
		return
	}
	e := f.e
	if mayContinue && e.ctx != nil {
		go func() {
			for e.ctx.Err() == nil {
				time.Sleep(graceTime) // also before the first read: the member may not have begun yet
				if err := e.readOnce(e.ctx); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
					break
				}
			}
			f.End(false)
		}()
		return
	}
	e.d.Logger.Info("defragmentation ended", "endpoint", e.String(), "took", time.Since(f.began).Round(time.Millisecond))
	e.d.defrag.Store(nil)
	e.check() // so that it gets requests again
}
