//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	keepAliveDelay = "hanging member: ms until keep-alives are answered"
	lostLocks      = "hanging member: lost locks"
	lockTTL        = 30 // seconds; clientv3 sends a keep-alive after a third of this time
)

// holder is a client that holds a lock, which is a key with a lease. It only sends keep-alives.
type holder struct {
	*clientv3.Client
	lease   clientv3.LeaseID
	answers <-chan *clientv3.LeaseKeepAliveResponse // closed when the client has lost the lease
	member  uint64                                  // answered the first keep-alive
	delay   time.Duration                           // from the fault until the next answer
	lost    bool
}

// hangingMember stops a follower that answers keep-alives of both variants.
func hangingMember(ctx context.Context, l *lab, r *result) error {
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "")
	if err != nil {
		return err
	}
	routes, _, err := l.startRoutes(ctx, members, "HOST:2379")
	if err != nil {
		return err
	}
	holders := make([][]*holder, len(routes))
	for i, route := range routes {
		for range faultClients {
			h, err := newHolder(ctx, route.endpoints)
			if err != nil {
				return err
			}
			holders[i] = append(holders[i], h)
		}
	}
	if err := startKeepAlives(ctx, slices.Concat(holders...)); err != nil {
		return err
	}
	m, err := commonFollower(ctx, members, holders)
	if err != nil {
		return err
	}
	if err := errors.Join(pause(ctx, beforeFault), m.etcd.Process.Signal(syscall.SIGSTOP)); err != nil {
		return err
	}
	began := time.Now()
	var all sync.WaitGroup
	for _, h := range slices.Concat(holders...) {
		all.Go(func() { h.hold(began, r.time) })
	}
	all.Wait()
	for i, route := range routes {
		var delay, lost float64
		for _, h := range holders[i] {
			delay = max(delay, milliseconds(h.delay))
			if h.lost {
				lost++
			}
		}
		r.add(route.name, keepAliveDelay, delay)
		r.add(route.name, lostLocks, lost)
	}
	return ctx.Err()
}

func newHolder(ctx context.Context, endpoints []string) (*holder, error) {
	c, err := newClientv3(ctx, endpoints)
	if err != nil {
		return nil, err
	}
	lease, err := c.Grant(ctx, lockTTL)
	if err != nil {
		return nil, err
	}
	_, err = c.Put(ctx, fmt.Sprint("lock/", lease.ID), "", clientv3.WithLease(lease.ID))
	return &holder{Client: c, lease: lease.ID}, err
}

// startKeepAlives blocks until each holder has its first answer. All start at the same time, so that
// no variant has a keep-alive due earlier after the fault.
func startKeepAlives(ctx context.Context, holders []*holder) (err error) {
	for _, h := range holders {
		if h.answers, err = h.KeepAlive(ctx, h.lease); err != nil {
			return err
		}
	}
	for _, h := range holders {
		first := <-h.answers
		if first == nil {
			return errors.New("a lock was lost before the fault")
		}
		h.member = first.MemberId
	}
	return nil
}

// commonFollower returns a follower that at least one holder of each variant uses.
func commonFollower(ctx context.Context, members []*variant, holders [][]*holder) (*variant, error) {
	for _, m := range members {
		status, err := holders[0][0].Status(ctx, m.address) // on a new connection
		if err != nil {
			return nil, err
		}
		uses := func(h *holder) bool { return h.member == status.Header.MemberId }
		if status.Leader != status.Header.MemberId && slices.ContainsFunc(holders[0], uses) && slices.ContainsFunc(holders[1], uses) {
			return m, nil
		}
	}
	return nil, errors.New("no follower answers keep-alives of both variants")
}

// hold receives answers for the given time, and sets h.delay and h.lost.
func (h *holder) hold(began time.Time, length time.Duration) {
	h.delay = length
	for end := time.After(length); ; {
		select {
		case _, held := <-h.answers:
			if !held {
				h.lost = true
				return
			}
			h.delay = min(h.delay, time.Since(began))
		case <-end:
			return
		}
	}
}
