package h2

import "time"

// A large window lets a far member send more than a slow client takes, and the proxy has to hold the rest. The backlog is
// the data that waits for clients, and the credits that members haven't used yet, without the first nearWindow of each
// response.
const (
	// Up to freeBacklog bytes, any client gets a large window at once.
	freeBacklog = 16 << 20
	// The rest, up to maxBacklog bytes, is for clients that have just shown that they read quickly.
	maxBacklog = 80 << 20
	// Such a client may slow down, so it only gets one in backlogShares of what the other clients have left.
	backlogShares = 6
)

// ceiling returns the size up to which the window may be enlarged now. The caller must hold c.mu.
func (hs *halfStream) ceiling() int64 {
	if hs.c.clientConn != nil { // requests are limited by the client's connection window
		return clientWindow
	}
	all, own := hs.c.r.Memory.Backlog.Load(), hs.s.client.c.backlog.Load()
	free := freeBacklog - all

	// A quick client needs twice what it reads in a round trip, so that its member doesn't have to wait.
	needed := 2*hs.pace.bytesIn(hs.c.trip.min) - hs.window
	share := (maxBacklog - (all - own)) / backlogShares
	earned := min(needed, share-own)

	return max(nearWindow, hs.window+max(free, earned))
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

// countBacklog updates this half's part of Memory.Backlog. The caller must hold c.mu.
func (hs *halfStream) countBacklog() {
	var n int64
	switch {
	case hs.detached: // nothing more arrives or waits
	case hs.c.clientConn != nil:
		n = int64(hs.q.Len()) - nearWindow
	case hs.s.isWatch(): // the rest of its window may stay unused for days, and has a budget of its own
		n = min(hs.loan, hs.left-nearWindow)
	default:
		n = hs.left - nearWindow
	}

	n = max(0, n)
	if more := n - int64(hs.backlog); more != 0 {
		hs.backlog = int32(n)
		hs.s.client.c.backlog.Add(more)
		hs.c.r.Memory.Backlog.Add(more)
	}
}
