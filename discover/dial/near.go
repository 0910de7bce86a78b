package dial

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

// nearLimit is enough for a machine in the same region to accept a connection.
const nearLimit = 10 * time.Millisecond

// ErrNotNear is the error for a machine that is off or far away: see OnlyNear.
var ErrNotNear = errors.New("no connection at once")

type onlyNearKey struct{}

// OnlyNear returns a context with which Dial fails with ErrNotNear if the other machine's kernel doesn't reply within
// nearLimit. Unlike a timeout, that depends neither on the name servers nor on how busy the two processes are.
func OnlyNear(ctx context.Context) context.Context {
	ctx, begin := OnlyNearLater(ctx)
	begin()
	return ctx
}

// OnlyNearLater is like OnlyNear, but nearLimit only applies from the call of begin on, also to a Dial that is under way.
func OnlyNearLater(ctx context.Context) (_ context.Context, begin func()) {
	begun, begin := context.WithCancel(context.WithoutCancel(ctx))
	return context.WithValue(ctx, onlyNearKey{}, begun), begin
}

// dialAddress connects to an IP address, and applies OnlyNear.
func dialAddress(ctx context.Context, dialer net.Dialer, network, address string) (net.Conn, error) {
	begun, hasLimit := ctx.Value(onlyNearKey{}).(context.Context)
	if !hasLimit {
		return dialer.DialContext(ctx, network, address)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	dialer.ControlContext = func(_ context.Context, network, address string, socket syscall.RawConn) error {
		context.AfterFunc(begun, func() {
			time.Sleep(nearLimit)
			if awaitsReply(socket) {
				cancel(ErrNotNear)
			}
		})
		if Control != nil {
			return Control(network, address, socket)
		}
		return nil
	}

	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil && errors.Is(context.Cause(ctx), ErrNotNear) {
		return nil, ErrNotNear
	}
	return conn, err
}
