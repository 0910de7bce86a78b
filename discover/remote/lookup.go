package remote

import (
	"context"
	"errors"
	"net"
	"net/http/httptrace"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// LookupTrace dials for a client of gRPC or net/http. These connect in the background, and only report their own
// timeout if a name hasn't resolved by then. The zero value is ready for concurrent use.
type LookupTrace struct {
	failure atomic.Pointer[net.DNSError] // why the latest lookup has no result; nil if it has one
}

// Dial is like the package's Dial without a time limit, and records how the lookup goes.
func (t *LookupTrace) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	trace := &httptrace.ClientTrace{
		DNSStart: func(lookup httptrace.DNSStartInfo) { t.failure.CompareAndSwap(nil, lookupTimeout(lookup.Host)) },
		DNSDone: func(lookup httptrace.DNSDoneInfo) {
			failure, _ := errors.AsType[*net.DNSError](lookup.Err)
			t.failure.Store(failure)
		},
	}
	return Dial(httptrace.WithClientTrace(ctx, trace), network, address, 0)
}

// Explain replaces a request's timeout with the error of the lookup that has caused it. The result also wraps
// ErrNoResponse. Other errors are returned unchanged.
func (t *LookupTrace) Explain(err error) error {
	failure := t.failure.Load()
	if failure == nil || (!isTimeout(err) && status.Code(err) != codes.DeadlineExceeded) {
		return err
	}
	return Explain(nil, errors.Join(failure, ErrNoResponse))
}

// GaveUp returns the error for a request that its caller no longer waits for. err is how the request has ended, and may
// be nil. The error of a lookup is kept, because no server was asked then.
func GaveUp(err error) error {
	failure, isLookup := errors.AsType[*net.DNSError](err)
	switch {
	case !isLookup:
		return ErrNoResponse
	case errors.Is(err, context.Canceled):
		return lookupTimeout(failure.Name)
	}
	return err
}

func lookupTimeout(name string) *net.DNSError {
	return &net.DNSError{Err: "timeout", Name: name, IsTimeout: true}
}
