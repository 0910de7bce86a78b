//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// slowDistances are the round trips to the member in the load slow-readers.
var slowDistances = []time.Duration{5 * time.Millisecond, 40 * time.Millisecond, 200 * time.Millisecond}

var slowKeys = keyGroup{"slow/", 80, 100_000}

// crowd is a number of programs that each list slowKeys, and don't keep up with the member.
type crowd struct {
	name      string
	count     int
	perSecond int  // how many bytes each program reads; 0 means that it freezes after its first kilobytes
	isWide    bool // their flow-control windows are so large that the kernel's buffers fill up
}

var (
	frozen     = crowd{name: "100 frozen", count: 100}
	frozenWide = crowd{name: "100 frozen with large windows", count: 100, isWide: true}
	slow       = crowd{name: "70 slow", count: 70, perSecond: 400_000}
	crowds     = []crowd{frozen, frozenWide, slow}
)

// The ends of a crowd's metrics.
const (
	addedMemory = "MiB more than when idle"
	slowdown    = "a quick list's time ÷ alone"
	failedLists = "failed lists"
)

func (c crowd) metric(distance time.Duration, what string) string {
	return fmt.Sprintf("%s at %v: %s", c.name, distance, what)
}

func aloneMetric(distance time.Duration) string {
	return fmt.Sprintf("alone at %v: a quick list, ms", distance)
}

// slowReaderLimits has no limit for the speed beside programs with large windows, which look like quick readers until their
// buffers are full.
func slowReaderLimits() (limits []limit) {
	for _, distance := range slowDistances {
		limits = append(limits,
			limit{metric: frozen.metric(distance, addedMemory), atMost: 200},
			limit{metric: frozen.metric(distance, slowdown), atMost: 2},
			limit{metric: frozenWide.metric(distance, addedMemory), atMost: 200},
			limit{metric: slow.metric(distance, addedMemory), atMost: 200},
			limit{metric: slow.metric(distance, slowdown), atMost: 2},
			limit{metric: slow.metric(distance, failedLists), atMost: 0})
	}
	return limits
}

// slowReadersAt returns the name of the measurement at one distance.
func slowReadersAt(distance time.Duration) string { return fmt.Sprint("slow-readers-", distance) }

// slowReaders measures what clients cost that read a far member's responses slowly, or not at all.
func slowReaders(ctx context.Context, l *lab, r *result) error {
	for r.round = range r.rounds {
		for _, distance := range slowDistances {
			err := l.inLab(ctx, func(ctx context.Context, l *lab) error {
				return r.measureInNamespaces(ctx, l, r.time, slowReadersAt(distance))
			})
			if err != nil {
				return fmt.Errorf("at %v: %w", distance, err)
			}
		}
	}
	return nil
}

// measureSlowReaders runs in a network namespace, which is the machine of the proxy and the clients. Each crowd gets a new proxy.
func measureSlowReaders(ctx context.Context, l *lab, r *result, distance time.Duration) error {
	members, err := l.startOnMachines(ctx, distance)
	if err != nil {
		return err
	}
	if err := members[0].fill(ctx, slowKeys); err != nil {
		return err
	}

	for _, c := range crowds {
		for _, name := range []string{before, ours} {
			if name == before && l.programs[before] == "" {
				continue
			}
			err := l.inLab(ctx, func(ctx context.Context, round *lab) error {
				round.cluster = l.cluster
				proxy, err := round.startProxy(ctx, members[0], name, "")
				if err != nil {
					return err
				}
				return c.measure(ctx, r, proxy, distance)
			})
			if err != nil {
				return fmt.Errorf("%s, %s: %w", name, c.name, err)
			}
		}
	}
	return nil
}

// measure times a quick reader's lists before and beside the crowd, and records the peak of the proxy's resident memory.
func (c crowd) measure(ctx context.Context, r *result, v *variant, distance time.Duration) error {
	unused, err := v.proxy.memory()
	if err != nil {
		return err
	}
	quick, err := v.dial(ctx)
	if err != nil {
		return err
	}
	alone, err := timeLists(ctx, quick)
	if err != nil {
		return err
	}

	awaitFailures, err := c.start(ctx, v)
	if err != nil {
		return err
	}
	_ = pause(ctx, settle)
	beside, err := timeLists(ctx, quick)
	if err != nil {
		return err
	}

	if c == frozen {
		r.add(v.name, aloneMetric(distance), milliseconds(alone))
	}
	r.add(v.name, c.metric(distance, slowdown), beside.Seconds()/alone.Seconds())
	if c.perSecond > 0 {
		r.add(v.name, c.metric(distance, failedLists), float64(awaitFailures()))
	}
	used, err := v.proxy.memory()
	r.add(v.name, c.metric(distance, addedMemory), float64(used.VmHWM-unused.VmRSS)/mib)
	return err
}

// timeLists returns the median time of three lists.
func timeLists(ctx context.Context, conn *grpc.ClientConn) (time.Duration, error) {
	var times []time.Duration
	for range 3 {
		began := time.Now()
		if err := slowKeys.list(ctx, conn); err != nil {
			return 0, err
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[1], nil
}

// start starts all programs at once, and returns when each has the beginning of its list. The function that it returns
// waits for the end of the lists, and counts those that have failed.
func (c crowd) start(ctx context.Context, v *variant) (awaitFailures func() int64, _ error) {
	var begun, ended sync.WaitGroup
	var failures atomic.Int64
	for range c.count {
		begun.Add(1)
		onBegin := sync.OnceFunc(begun.Done)
		options := []grpc.DialOption{grpc.WithContextDialer(func(dialing context.Context, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(dialing, "tcp", address)
			return &slowConn{Conn: conn, ctx: ctx, perSecond: c.perSecond, onBegin: onBegin}, err
		})}
		if c.isWide {
			options = append(options, grpc.WithStaticStreamWindowSize(16*mib), grpc.WithStaticConnWindowSize(16*mib))
		}
		conn, err := v.dial(ctx, options...)
		if err != nil {
			return nil, err
		}
		ended.Go(func() {
			defer onBegin()
			if slowKeys.list(ctx, conn) != nil {
				failures.Add(1)
			}
		})
	}

	begun.Wait()
	if c.perSecond == 0 && failures.Load() > 0 {
		return nil, errors.New("a list has failed before its program froze")
	}
	return func() int64 {
		ended.Wait()
		return failures.Load()
	}, nil
}

// slowConn is the connection of a program in a crowd.
type slowConn struct {
	net.Conn
	ctx       context.Context // ends a freeze
	perSecond int
	onBegin   func() // is called once the response has begun
	received  int
}

func (c *slowConn) Read(p []byte) (int, error) {
	if c.received > 8*kib {
		c.onBegin()
		if c.perSecond == 0 {
			<-c.ctx.Done()
		}
	}

	n, err := c.Conn.Read(p[:min(len(p), 16*kib)])
	c.received += n
	if c.perSecond > 0 {
		time.Sleep(time.Duration(n) * time.Second / time.Duration(c.perSecond))
	}
	return n, err
}
