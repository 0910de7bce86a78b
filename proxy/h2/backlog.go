package h2

import (
	"sync/atomic"
	"time"

	"etcdops/proxy/policy"
)

// A large window lets a far member send more than a slow client takes, and the proxy has to hold the rest. The backlog is
// the data that waits for clients, and the credits that members haven't used yet, without the first nearWindow of each
// response. Watches have a backlog of their own: a watcher may lag for days, and must not slow down lists meanwhile. It only
// counts their loans. The rest of their windows counts in Memory.Watches, whose budget is larger than a whole backlog.
const (
	// Up to freeBacklog bytes, any client gets a large window at once.
	freeBacklog = 16 << 20
	// The rest, up to maxBacklog bytes, is for clients that have just shown that they read quickly.
	maxBacklog = 80 << 20
	// Such a client may slow down, so it only gets one in backlogShares of what the other clients have left.
	backlogShares = 6
	// A client that has the backlog to itself gets a larger share for parallel unary calls. gRPC libraries read those
	// responses to their end, while a program can pause a stream for as long as it likes.
	sharesIfAlone = 2
)

// ceiling returns the size up to which the window may be enlarged now. The caller must hold c.mu.
func (hs *halfStream) ceiling() int64 {
	if hs.c.clientConn != nil { // requests are limited by the client's connection window
		return clientWindow
	}
	ofAll, ofClient := hs.backlogs()
	all, own := ofAll.Load(), ofClient.Load()
	free := freeBacklog - all

	// A quick client needs twice what it reads in a round trip, so that its member doesn't have to wait.
	needed := 2*hs.pace.bytesIn(hs.c.trip.min) - hs.window
	share := (maxBacklog - (all - own)) / backlogShares
	if all == own && hs.s.call.Kind() == policy.Unary {
		share = maxBacklog / sharesIfAlone
	}
	earned := min(needed, share-own)

	return max(nearWindow, hs.window+max(free, earned))
}

// backlogs returns the backlog in which the stream counts, and its client's part of that.
func (hs *halfStream) backlogs() (ofAll, ofClient *atomic.Int64) {
	memory, client := hs.c.r.Memory, hs.s.client.c
	if hs.s.isWatch() {
		return &memory.WatchBacklog, &client.watchBacklog
	}
	return &memory.Backlog, &client.backlog
}

// outpacesWindow reports whether the client reads a far member's window in less than a round trip. The window arrives in one burst,
// so even such a client may have data waiting.
func (hs *halfStream) outpacesWindow() bool {
	return hs.c.isFar() && hs.pace.bytesIn(hs.c.trip.min) > hs.window
}

// pace measures how quickly a stream's data is read. Only the time during which data waits for the reader counts.
type pace struct {
	read   int64
	waited time.Duration
	since  time.Time // when the current wait began; zero if no data waits
}

// add counts n bytes that were read. dry is set if no more data waits.
func (p *pace) add(n int64, dry bool) {
	p.read += n
	switch isWaiting := !p.since.IsZero(); {
	case dry && isWaiting:
		p.waited += time.Since(p.since)
		p.since = time.Time{}
	case !dry && !isWaiting:
		p.since = time.Now()
	}
}

// bytesIn returns how much the reader takes in this time, up to maxStreamWindow.
func (p *pace) bytesIn(d time.Duration) int64 {
	if p.read < 2*streamWindow { // even a frozen client has room for the beginning
		return 0
	}
	waited := p.waited
	if !p.since.IsZero() {
		waited += time.Since(p.since)
	}
	return int64(min(maxStreamWindow, float64(p.read)*float64(d)/float64(waited+1)))
}

// countBacklog updates this half's part of the backlog. The caller must hold c.mu.
func (hs *halfStream) countBacklog() {
	var n int64
	switch {
	case hs.detached: // nothing more arrives or waits
	case hs.s.isWatch(): // a loan is only repaid once the client has read the data, so it includes what waits
		n = min(hs.loan, hs.window-nearWindow)
	case hs.c.clientConn != nil:
		n = int64(hs.q.Len()) - nearWindow
	default:
		n = hs.left - nearWindow
	}

	n = max(0, n)
	if more := n - int64(hs.backlog); more != 0 {
		hs.backlog = int32(n)
		ofAll, ofClient := hs.backlogs()
		ofAll.Add(more)
		ofClient.Add(more)
	}
}
