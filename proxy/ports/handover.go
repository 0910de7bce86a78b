package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/datadir"
)

const (
	guardInterval = 100 * time.Millisecond // the time between two checks of the ports while they are held
	guardWait     = 125 * time.Millisecond // time limit for one probe
	// guardTries failed probes mean that a port is lost. A single probe may fail because this process is slow.
	guardTries = 2
)

// Group is the listeners of one proxy. Somebody must accept connections at all of them, or Hold,
// Release and HandOver fail. These methods may be called repeatedly.
type Group struct {
	Listeners []*Listener

	access datadir.Access
	logger *slog.Logger
	open   context.Context // done when Close is called
	close  context.CancelFunc
	shared atomic.Bool

	mu        sync.Mutex // held during each change and each check of the guard
	stopGuard func()     // nil unless the ports are held
	handed    time.Time  // see HandedOver
}

// URLs returns the listeners' URLs.
func (g *Group) URLs() (urls []string) {
	for _, l := range g.Listeners {
		urls = append(urls, l.URL)
	}
	return urls
}

// Shared reports whether etcd may listen on the same ports: from Hold, or from Listen beside etcd, until Release.
func (g *Group) Shared() bool { return g.shared.Load() }

// HandedOver returns since when new connections reach etcd, or the zero time.
func (g *Group) HandedOver() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.handed
}

// CanHandOver returns an error if etcd can't take over a client URL.
func (g *Group) CanHandOver() error {
	for _, l := range g.Listeners {
		if l.notShareable != nil {
			return fmt.Errorf("etcd can't take over %s: %w", l.URL, l.notShareable)
		}
	}
	return nil
}

// Hold makes all new connections reach the proxy, even if other processes listen on its ports,
// until Release or HandOver. If the ports were shared before, the guard keeps trying after an error.
func (g *Group) Hold(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	err := g.hold(ctx)
	switch {
	case g.Shared(): // the ports were already shared, so the guard stays even after an error
	case err != nil:
		g.stopGuard()
	default:
		g.shared.Store(true)
		g.logger.Info("holding the ports while etcd uses them, too")
	}
	return err
}

// hold makes new connections reach this proxy, and starts the guard. The caller must hold mu.
func (g *Group) hold(ctx context.Context) error {
	var failed []error
	for _, l := range g.Listeners {
		var err error
		if l.path != "" {
			err = l.takePath()
		} else if l.notShareable == nil {
			err = l.takePort(context.WithoutCancel(ctx)) // an interrupted search would send clients to the wrong process
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("take over %s: %w", l.URL, err))
		}
	}

	if g.handed = (time.Time{}); g.stopGuard == nil {
		guarding, stop := context.WithCancel(g.open)
		g.stopGuard = func() { stop(); g.stopGuard = nil }
		go g.guard(guarding)
	}
	return errors.Join(failed...)
}

// Release undoes Hold, and HandOver if necessary.
func (g *Group) Release(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.Shared() {
		return nil
	}
	if err := g.hold(ctx); err != nil {
		return err
	}
	g.stopGuard()
	g.shared.Store(false)
	g.logger.Info("this proxy keeps its ports")
	return nil
}

// guard makes sure that new connections still reach this proxy, until ctx is done. The kernel selects
// our socket by its index in the port's SO_REUSEPORT group, which can change when a socket joins or
// leaves the group.
func (g *Group) guard(ctx context.Context) {
	for ctx.Err() == nil {
		g.mu.Lock()
		for _, l := range g.Listeners {
			if ctx.Err() == nil && l.path == "" && l.notShareable == nil {
				g.checkPort(ctx, l)
			}
		}
		g.mu.Unlock()
		time.Sleep(guardInterval)
	}
}

func (g *Group) checkPort(ctx context.Context, l *Listener) {
	// If etcd has exited and starts again, it must not get our connections.
	if l.ownIndex != 0 && isOnlyListener(l.Listener) && l.takePort(ctx) == nil {
		return
	}
	for range guardTries {
		if l.reachesUs(ctx, guardWait) || ctx.Err() != nil {
			return
		}
	}

	lost := time.Now()
	switch err := l.takePort(ctx); {
	case ctx.Err() != nil: // the guard was stopped, so the result no longer matters
	case err != nil:
		g.logger.Warn("new connections do not reach this proxy", "url", l.URL, "error", err)
	default:
		g.logger.Warn("new connections reached another process, port taken back", "url", l.URL, "index", l.ownIndex, "took", time.Since(lost))
	}
}

// HandOver makes new connections to the client URLs reach etcd, except to those at which etcd doesn't listen. If it can't
// hand over one of them, it takes the others back. For our unix URLs, etcd must listen at the path with datadir.EtcdSuffix.
func (g *Group) HandOver(ctx context.Context, except ...string) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	if !g.Shared() {
		return errors.New("the ports are not held")
	}
	listeners := slices.DeleteFunc(slices.Clone(g.Listeners), func(l *Listener) bool { return slices.Contains(except, l.URL) })
	if err := g.etcdServes(ctx, listeners); err != nil {
		return err
	}

	for _, l := range listeners {
		var err error
		if l.path == "" {
			err = l.givePort(ctx)
		} else {
			err = l.givePath(g.access)
		}
		if err == nil {
			continue
		}

		err = fmt.Errorf("hand %s over: %w", l.URL, err)
		if back := g.hold(ctx); back != nil {
			g.logger.Error("ports not taken back", "error", back)
			err = fmt.Errorf("%w; taking the ports back failed too: %w", err, back)
		}
		return err
	}

	if g.handed = time.Now(); g.stopGuard != nil {
		g.stopGuard()
	}
	g.logger.Info("ports handed over to etcd")
	return nil
}

// etcdServes checks that etcd answers at its unix sockets. TCP ports are checked during the hand-over.
func (g *Group) etcdServes(ctx context.Context, listeners []*Listener) error {
	for _, l := range listeners {
		if l.path == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		c, err := datadir.DialSocket(ctx, l.path+datadir.EtcdSuffix)
		if err == nil {
			err = awaitAnswer(ctx, c, l.Secure)
			_ = c.Close()
		}
		if err != nil {
			return fmt.Errorf("hand %s over: etcd doesn't answer at %q: %w", l.URL, l.path+datadir.EtcdSuffix, err)
		}
	}
	return g.CanHandOver()
}
