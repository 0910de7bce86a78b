//go:build linux

package main

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// putTimeout is how long puts must fail before we say that writes don't work.
const putTimeout = 3 * time.Second

// truth is what real puts have shown at one moment.
type truth struct {
	works  bool
	term   uint64 // of the leader, if a put has worked
	hidden bool   // puts only work at members that the tool can't reach
	split  bool   // there are two clusters, and puts only work in one
}

// judgement says how the tool's verdict about writes compares with the truth.
type judgement string

const (
	right        judgement = "right"
	wrong        judgement = "WRONG"
	inTransition judgement = "in transition"
	undecidable  judgement = "undecidable" // either verdict can be defended: see truth
)

// tryPuts finds out whether writes work.
func (c *cluster) tryPuts(ctx context.Context) truth {
	var term atomic.Uint64
	putAt := func(members []*member) bool {
		return nil != firstSuccess(ctx, putTimeout, members, func(ctx context.Context, conn *grpc.ClientConn) error {
			t, err := put(ctx, conn, 1)
			if err == nil {
				term.Store(t)
			}
			return err
		})
	}
	var t truth
	t.works = putAt(c.where(func(m *member) bool { return !m.learner && !m.alone && !m.clientHidden }))
	if hidden := c.where(func(m *member) bool { return m.clientHidden && m.up() }); !t.works && len(hidden) > 0 {
		t.hidden = putAt(hidden)
	}
	t.term = term.Load()
	if alone := c.where(func(m *member) bool { return m.alone }); len(alone) > 0 {
		t.split = putAt(alone) != t.works
	}
	return t
}

// judge compares a verdict with the truth before and after the question. If the term has changed,
// there was an election in between, during which writes didn't work.
func judge(saysWorks bool, before, after truth) judgement {
	switch {
	case before != after:
		return inTransition
	case before.hidden || before.split:
		return undecidable
	case saysWorks == before.works:
		return right
	}
	return wrong
}
