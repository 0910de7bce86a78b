package discover

import (
	"cmp"
	"context"
	"errors"
	"time"

	"etcdops/discover/choice"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// headStart is how long to wait for a peer before the next one is asked as well, unless the
// dial timeout is shorter. So a peer that hangs delays the result by no more than this.
const headStart = 300 * time.Millisecond

// race asks one target after another for the member list. If a target doesn't answer within its head start, the next
// one is asked as well.
type race struct {
	asker
	ctx    context.Context
	cancel context.CancelFunc

	unasked   []choice.Target
	headStart time.Duration
	pending   int // requests in progress
	answers   chan choice.Answer
}

// continueRace replies to choice.AskInTurn. Once there is a good list, the race ends.
func (s *search) continueRace(ctx context.Context, a asker, q choice.Question) choice.Fact {
	if s.race == nil {
		s.race = newRace(ctx, a, q)
	}

	if q.HasList {
		s.race.cancel()
	}

	fact := s.race.untilNextList()
	if !fact.HasMore {
		s.race = nil
	}
	return fact
}

func newRace(ctx context.Context, a asker, q choice.Question) *race {
	r := &race{
		asker: a, unasked: q.Targets, answers: make(chan choice.Answer, len(q.Targets)),
		headStart: min(headStart, cmp.Or(a.config.DialTimeout, headStart)),
	}
	if q.Source != "" { // a source's peers have as much time as the source itself
		q.Timeout = source.Timeout
	}
	r.ctx, r.cancel = withTimeout(ctx, q.Timeout)
	return r
}

// untilNextList returns the answers up to the next one without an error, or up to the end of the race.
func (r *race) untilNextList() (fact choice.Fact) {
	turn := time.NewTimer(0)
	defer turn.Stop()
	for r.ctx.Err() == nil && (len(r.unasked) > 0 || r.pending > 0) {
		select {
		case <-r.ctx.Done():
		case <-turn.C:
			if len(r.unasked) > 0 {
				r.askNext()
				turn.Reset(r.headStart)
			}
		case answer := <-r.answers:
			r.pending--
			fact.Answers = append(fact.Answers, answer)
			if answer.Err == nil {
				fact.HasMore = true
				return fact
			}
			turn.Reset(0)
		}
	}

	fact.TimedOut = errors.Is(r.ctx.Err(), context.DeadlineExceeded)
	r.cancel()
	for ; r.pending > 0; r.pending-- {
		answer := <-r.answers
		answer.IsAbandoned = true
		answer.Err = remote.GaveUp(answer.Err)
		fact.Answers = append(fact.Answers, answer)
	}
	return fact
}

func (r *race) askNext() {
	target := r.unasked[0]
	r.unasked = r.unasked[1:]
	r.pending++
	go func() { r.answers <- r.askOne(r.ctx, target) }()
}
