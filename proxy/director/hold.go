package director

import (
	"cmp"
	"errors"
	"time"
)

const (
	// Without a hold, clientv3 would retry a request every 25 ms, up to 100 times, and log each
	// failure (client/v3/options.go, defaultUnaryMaxRetries and defaultBackoffWaitBetween).
	defaultHoldTime = 2500 * time.Millisecond

	holdInterval = 250 * time.Millisecond
)

// ErrPaused makes the relays hold a request during a pause. A client only gets it just before its deadline.
var ErrPaused = errors.New("etcdops: the request was not sent: the leader is changing")

// Hold blocks briefly, and then reports whether to try all members again for a request that none of
// them has received. It returns false once HoldTime has passed since the first call, which stores its
// time in began. During a pause, it blocks until the pause ends. In both cases, it gives up after limit,
// which is how much longer the client waits.
func (d *Director) Hold(began *time.Time, limit time.Duration) bool {
	if pause := d.pause.Load(); pause != nil {
		select {
		case <-*pause:
			*began = time.Time{}
			return true
		case <-time.After(limit):
			return false
		}
	}
	if began.IsZero() {
		*began = time.Now()
	}
	left := min(limit, cmp.Or(d.HoldTime, defaultHoldTime)-time.Since(*began))
	time.Sleep(min(left, holdInterval))
	return left > 0
}

// Pause makes the relays hold new requests until resume is called. The relays must ask Paused before
// they choose a member.
func (d *Director) Pause() (resume func()) {
	pause := make(chan struct{})
	d.pause.Store(&pause)
	return func() {
		d.pause.Store(nil)
		close(pause)
	}
}

// Paused reports whether a pause is in progress.
func (d *Director) Paused() bool { return d.pause.Load() != nil }
