// Package dial opens connections to members and discovery services. [Dial] tries all addresses of a
// name, and makes the kernel close a connection whose other end has disappeared.
package dial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

const (
	// attemptDelay is the time until the next address is tried as well (RFC 8305, section 5).
	attemptDelay = 250 * time.Millisecond

	// userTimeout is how long sent data may remain unacknowledged. The kernel sends no keep-alive
	// probes during that time. The limit also applies to a process that hangs and reads nothing.
	userTimeout = 25 * time.Second
)

// keepAlive detects a dead host within 25 s, but not a hanging etcd, because the kernel answers.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: time.Second, Count: 15}

// Control may refuse a connection before it is made. Only tests set it, to stay away from the machine's own etcd.
var Control func(network, address string, c syscall.RawConn) error

// Dial connects to an address on the network "tcp" or "unix", and returns a *net.TCPConn or a
// *net.UnixConn. The timeout applies to each address of a name, and doesn't include the DNS lookup;
// 0 means no limit. If no address can be reached, the error is a *net.OpError or ErrNotNear.
func Dial(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout, KeepAliveConfig: keepAlive, Control: Control}
	if network == "unix" {
		return dialer.DialContext(ctx, network, address)
	}

	dialer.SetMultipathTCP(false)
	connect := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dialAddress(ctx, dialer, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			setUserTimeout(tcp, userTimeout) // not earlier, or it would also limit the handshake
		}
		return conn, err
	}

	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || net.ParseIP(host) != nil {
		return connect(ctx, address)
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return race(ctx, interleave(ips, port), connect)
}

// interleave returns the addresses with IPv4 and IPv6 in turn, because often a whole family is
// unreachable (RFC 8305, section 4).
func interleave(ips []net.IPAddr, port string) (addresses []string) {
	var preferred, others []string
	for _, ip := range ips {
		address := net.JoinHostPort(ip.String(), port)
		if (ip.IP.To4() == nil) == (ips[0].IP.To4() == nil) {
			preferred = append(preferred, address)
		} else {
			others = append(others, address)
		}
	}
	for len(preferred) > 0 {
		addresses = append(addresses, preferred[0])
		preferred, others = others, preferred[1:]
	}
	return append(addresses, others...)
}

// race returns the first connection that is established. It starts the next attempt after attemptDelay, or as soon as
// an attempt fails. The error is the first one, unless that only says that this machine lacks a family of addresses, or
// another address may only be far away.
func race(ctx context.Context, addresses []string, connect func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	attempts, cancel := context.WithCancel(ctx)
	defer cancel()

	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	var first result

	for busy := 0; busy > 0 || len(addresses) > 0; {
		var next <-chan time.Time
		if len(addresses) > 0 {
			go func(address string) {
				conn, err := connect(attempts, address)
				results <- result{conn, err}
			}(addresses[0])
			addresses, next = addresses[1:], time.After(attemptDelay)
			busy++
		}
		select {
		case <-next:
		case r := <-results:
			busy--
			switch {
			case r.err != nil:
				if first.err == nil || errors.Is(first.err, syscall.ENETUNREACH) || errors.Is(r.err, ErrNotNear) {
					first.err = r.err
				}
			case first.conn == nil:
				first.conn, addresses = r.conn, nil
				cancel()
			default:
				_ = r.conn.Close()
			}
		}
	}

	if first.conn != nil {
		return first.conn, nil
	}
	return nil, cmp.Or(first.err, error(&net.AddrError{Err: "the name has no address"}))
}
