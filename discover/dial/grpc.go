package dial

import (
	"context"
	"net"
	"strings"
	"time"
)

// Func is the type of Dial.
type Func func(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error)

// GRPC returns a dialer for grpc.WithContextDialer. It hides the type of the connection, because on
// a *net.TCPConn, grpc-go lowers TCP_USER_TIMEOUT to the time limit for a PING.
func GRPC(dial Func) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		network := "tcp"
		if path, ok := strings.CutPrefix(address, "unix:"); ok {
			network, address = "unix", strings.TrimPrefix(path, "//")
		}
		conn, err := dial(ctx, network, address, 0)
		if err != nil {
			return nil, err
		}
		return struct{ net.Conn }{conn}, nil
	}
}
