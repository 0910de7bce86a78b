package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"syscall"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/prose"
)

// These texts contain no durations, because the log only leaves out repeated errors if their text is the same.
var (
	ErrNoResponse   = errors.New("no response in time")
	ErrNoConnection = errors.New("no connection in time")
	ErrNoHandshake  = errors.New("no TLS handshake in time")
	ErrClosed       = errors.New("connection closed without a response")
	// ErrClosedWithoutTLS is how etcd's TLS ports respond to a request without TLS.
	ErrClosedWithoutTLS = errors.New(ErrClosed.Error() + ": is its URL https?")
)

// Explain returns an error that wraps err, and whose text is its Cause. describe may return an error with
// a better text, for example a SettingError, or nil. Both arguments may be nil.
func Explain(describe func(error) error, err error) error {
	if err == nil {
		return nil
	}
	cause := errors.New(Cause(err))
	if describe != nil {
		cause = cmp.Or(describe(err), cause)
	}
	return prose.AlsoWrap(cause, err)
}

// Cause returns the part of an error that an operator needs: the message from the kernel, the
// certificate check or the member, without the context that each package added.
func Cause(err error) string {
	if text := TLSCause(err); text != "" {
		return text
	}

	var dns *net.DNSError
	var errno syscall.Errno
	var etcd rpctypes.EtcdError
	var inURL *url.Error
	carried, isStatus := status.FromError(err)
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return "no such host " + dns.Name
	case errors.As(err, &dns) && dns.IsTimeout:
		return "DNS lookup of " + dns.Name + " timed out"
	case errors.As(err, &dns):
		return "DNS lookup of " + dns.Name + ": " + DNSCause(dns)
	case isTimeout(err):
		return ErrNoResponse.Error()
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &etcd):
		return strings.TrimPrefix(etcd.Error(), "etcdserver: ")
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return ErrClosed.Error()
	case strings.Contains(err.Error(), "HTTP response to HTTPS client"):
		return "it does not speak TLS: is its URL http?"
	case strings.Contains(err.Error(), "malformed HTTP"):
		return "it does not speak HTTP/1.1: is its URL https?"
	case carried.Code() == codes.ResourceExhausted && strings.Contains(carried.Message(), "received message larger than max"):
		return (&TooLargeError{"response", BodyLimit}).Error() // gRPC's text has the size, which may differ each time
	case isStatus:
		if _, text, found := strings.Cut(carried.Message(), "transport: Error while dialing: "); found {
			return Excerpt(strings.TrimSuffix(text, `"`))
		}
		if text, isProxy := strings.CutPrefix(carried.Message(), "etcdops: "); isProxy {
			return "the proxy there says: " + Excerpt(text)
		}
		return Excerpt(strings.TrimPrefix(carried.Message(), "etcdserver: "))
	case errors.As(err, &inURL):
		err = inURL.Err
	}
	return Excerpt(err.Error())
}

// explainTimeout returns the error late if err is a timeout.
func explainTimeout(ctx context.Context, err, late error) error {
	switch {
	case err == nil, errors.As(err, new(*net.DNSError)):
		return err
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	case isTimeout(err):
		return late
	}
	return err
}

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return (ok && timeout.Timeout()) || errors.Is(err, context.DeadlineExceeded)
}

// DNSCause returns the text of a DNS error without our source port. The port is different each
// time, so the log would not recognise a repeated message.
func DNSCause(err *net.DNSError) string {
	if _, server, isNetwork := strings.Cut(err.Err, "->"); isNetwork {
		return "name server " + server
	}
	return err.Err
}

// Excerpt shortens a text from an untrusted source and escapes characters that could break a table
// or a terminal.
func Excerpt(text string) string {
	const limit = 200
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit], "") + "…"
	}
	return Printable(text)
}

// Printable is like Excerpt, but doesn't shorten the text.
func Printable(text string) string {
	quoted := fmt.Sprintf("%q", text)
	if quoted == `"`+text+`"` {
		return text
	}
	return strings.NewReplacer(`\n`, " ", `\t`, " ", `\"`, `"`, `\\`, `\`).Replace(quoted[1 : len(quoted)-1])
}
