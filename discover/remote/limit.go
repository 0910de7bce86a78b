package remote

import (
	"fmt"
	"io"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc"
)

// The limits for an answer that etcdops itself reads, in bytes. What the proxy relays has none. A list of
// 1,000 members has about 200 kB, and so has a member's /metrics.
const (
	HeaderLimit = 64 << 10
	BodyLimit   = 4 << 20 // also for a gRPC message
)

// TooLargeError means that an answer or a request is larger than its limit.
type TooLargeError struct {
	What  string // such as "response"
	Limit uint64 // bytes
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%s is larger than the limit of %s", e.What, humanize.IBytes(e.Limit))
}

// ReadAll reads r to its end. As soon as there are more than limit bytes, it returns a *TooLargeError about what.
func ReadAll(r io.Reader, what string, limit uint64) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if uint64(len(content)) > limit {
		return nil, &TooLargeError{what, limit}
	}
	return content, err
}

// GRPCLimits returns the options that apply HeaderLimit and BodyLimit to a gRPC connection.
func GRPCLimits() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithMaxHeaderListSize(HeaderLimit), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(BodyLimit))}
}
