package discover

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"etcdops/discover/choice"
	"etcdops/discover/dial"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// search asks the questions of package choice. It knows how to ask, but has no rules: it never looks at what an answer
// says.
type search struct {
	config Config
	log    *slog.Logger
	user   remote.Credentials // for questions with AsUser

	sources  []choice.Source
	badFlags error              // why there are no sources
	reports  map[string]*Source // by name: what a report says about the sources that were read
	file     choice.File
	race     *race // the AskInTurn that hasn't ended yet, or nil
}

func newSearch(config Config) *search {
	s := &search{config: config, log: cmp.Or(config.Logger, slog.New(slog.DiscardHandler)), reports: map[string]*Source{}}
	s.sources, s.badFlags = config.sources()
	return s
}

// run asks until the choice needs no more facts. It adds the settings to known.
func (s *search) run(ctx context.Context, known choice.Known) choice.Choice {
	known.Sources = s.sources
	known.PreferFile = s.config.PreferFile
	known.AnyCluster = s.config.AnyCluster
	known.Strict = s.config.Strict
	known.AskAll = s.config.AskAll
	known.UsesFallback = s.config.usesFallback()

	var facts []choice.Fact
	for began := time.Now(); ; {
		chosen, question := choice.Choose(known, facts)
		if question == nil {
			s.logSearch(chosen)
			return chosen
		}
		fact := s.ask(ctx, *question)
		fact.Elapsed = member.Milliseconds(time.Since(began))
		fact.IsCancelled = ctx.Err() != nil
		facts = append(facts, fact)
	}
}

// ask returns the fact that replies to a question.
func (s *search) ask(ctx context.Context, q choice.Question) (fact choice.Fact) {
	a := asker{s.config, q.IsKnown}
	if q.AsUser {
		a.config.Members.Login = s.user
	}
	if q.Kind == choice.AskInTurn {
		return s.continueRace(ctx, a, q)
	}
	if s.race != nil { // this question is about one of the race's answers, so it shares the race's time limit
		ctx, a = s.race.ctx, s.race.asker
	}
	ctx, cancel := withTimeout(ctx, q.Timeout)
	defer cancel()
	if q.OnlyNear {
		ctx = dial.OnlyNear(ctx)
	}

	switch q.Kind {
	case choice.AskAtOnce:
		fact.Answers = a.askAtOnce(ctx, q.Targets)
	case choice.FindWitnesses:
		fact.Witnesses = a.witnesses(ctx, q.Answers)
	case choice.ReadRevision:
		fact.Position = a.position(ctx, q.Answers[0])
	case choice.ReadFile:
		s.file = s.readFile()
		fact.File = s.file
	case choice.ReadSource:
		fact.Source, fact.SourceCode = s.readSource(ctx, q)
	case choice.ReadSRV:
		if s.config.SRVDomain != "" {
			fact.Source, _ = s.config.readSRV(ctx, new(Source)) // after an error, it has no URLs
		}
	case choice.FindSource:
		fact.Source.Name = s.findSource(ctx, q.Answers[0].ClusterID)
	}
	return fact
}

// withTimeout is like context.WithTimeout, but 0 means no limit.
func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}

// findSource is for a cluster that was found through this machine's member. It returns the source that leads to that
// cluster too. If no source does, it returns the member's own initial-cluster.
func (s *search) findSource(ctx context.Context, id member.ClusterID) string {
	config := s.config
	config.PinnedBy = pinnedByProxy
	chosen := newSearch(config).run(ctx, choice.Known{Purpose: choice.Resolve, Memory: choice.Memory{Pin: choice.Pin{ID: id}}})
	return cmp.Or(chosen.Next.Source, SourceInitialCluster)
}
