package lookup

import (
	"cmp"
	"context"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// attempt is a candidate, and what it has answered.
type attempt struct {
	candidate
	asker                   // nil if the candidate doesn't exist, or after err
	cluster *cluster        // the asker, unless that is an agent
	err     error           // why its settings can't be used
	members []member.Member // empty if it hasn't answered, or wasn't asked
	outcome outcome
}

// outcome ranks attempts, the best first. If no cluster answers, the command reports the failure that says most.
type outcome int

const (
	found         outcome = iota // no other candidate is needed
	withoutMember                // the cluster answers, but the file is a client's, or the file's member has left
	retryFailed                  // the previous attempt was repeated with etcdctl's TLS files, and has failed again
	unusable                     // the candidate's settings can't be read, so they may name the intended cluster
	namedFailed                  // the cluster that it names doesn't answer
	memberFailed                 // a member listens there, but doesn't answer this command
	fileFailed                   // the file names no cluster, and may never have been used
	defaultsFailed
	skipped // it doesn't count
)

// try asks the candidates in their order, and returns the best attempt. A single candidate isn't asked here, unless
// it needs a member. The error is c.otherwise, or that of the attempt.
func (f Finder) try(ctx context.Context, k *facts, c choice, login remote.Credentials) (*attempt, error) {
	var tried []*attempt
	var best *attempt
	for _, next := range c.candidates {
		a := f.open(ctx, k, next, best)
		if len(c.candidates) > 1 || a.needsMember {
			a.ask(ctx, k.purpose, login)
		}
		a.outcome = a.judge()
		tried = append(tried, a)
		best = bestOf(tried, k.purpose)
		if best != nil && best.outcome == found {
			break
		}
	}
	if best == nil {
		return nil, c.otherwise
	}

	if best.file != nil {
		best.file.IsAmbiguous = best.mayBeAnother(tried)
	}
	f.noteEtcdctl(ctx, k, c, best)
	f.explain(ctx, k, best, tried)
	return best, best.err
}

// bestOf returns the attempt that a command uses, or nil. It does no I/O. This is law 7: after a named cluster has
// failed, a command that acts may fall back to another way to the same cluster, but never to another cluster.
func bestOf(tried []*attempt, purpose Purpose) *attempt {
	usable := slices.DeleteFunc(slices.Clone(tried), func(a *attempt) bool {
		return a.outcome == skipped || (purpose.acts() && a.mayBeAnother(tried))
	})
	if len(usable) == 0 {
		return nil
	}
	return slices.MinFunc(usable, func(a, b *attempt) int { return cmp.Compare(a.outcome, b.outcome) })
}

// mayBeAnother reports whether a has found a cluster, while another candidate names a cluster that hasn't answered,
// and nothing shows that the two are the same.
func (a *attempt) mayBeAnother(tried []*attempt) bool {
	if !a.outcome.isSuccess() {
		return false
	}
	return slices.ContainsFunc(tried, func(other *attempt) bool {
		switch {
		case other.outcome.isSuccess(), other.hasAnswered(): // a skipped candidate may have answered too
			return false
		case a.reason == byLocalProxy: // the other candidate is ETCD_ENDPOINTS
			return !advertises(a.members, other.cluster.conf.Sources.Endpoints)
		}
		return other.reason == byPlatform && other.file.NamesCluster() && !other.file.Names(a.members)
	})
}

func (o outcome) isSuccess() bool { return o == found || o == withoutMember }

func (a *attempt) hasAnswered() bool { return len(a.members) > 0 }

// advertises reports whether a member has one of the client URLs, other than the default ones.
func advertises(members []member.Member, urls []string) bool {
	return slices.ContainsFunc(urls, func(u string) bool { return !member.IsDefaultURL(u) && member.Advertisers(members, u) > 0 })
}

// judge returns the outcome of an attempt. One that wasn't asked counts as failed, which doesn't matter, because it is
// the only candidate.
func (a *attempt) judge() outcome {
	isAgent := a.asker != nil && a.cluster == nil
	isAbsent := a.asker == nil && a.err == nil
	switch {
	case isAgent: // it counts even if it has found no cluster
		return found
	case a.hasAnswered() && (a.file == nil || slices.ContainsFunc(a.members, a.file.Is)):
		return found
	case isAbsent, a.needsMember: // the case above would have found its member
		return skipped
	case a.err != nil && a.reason == byEtcdctlFiles: // those files may be another user's
		return skipped
	case a.hasAnswered():
		return withoutMember
	case a.err != nil:
		return unusable
	case a.reason == byEtcdctlFiles:
		return retryFailed
	case a.reason == byDefaultPort:
		return memberFailed
	case a.reason == byDefaults:
		return defaultsFailed
	case !a.meansOneCluster():
		return fileFailed
	}
	return namedFailed
}

// open returns an attempt with the candidate's asker. before is the best attempt so far. For byLocalProxy and
// byEtcdctlFiles, that is the failed attempt with the settings, which always comes first.
func (f Finder) open(ctx context.Context, k *facts, c candidate, before *attempt) *attempt {
	a := &attempt{candidate: c}

	// A search for proxies can be slow, so it only happens here, once ETCD_ENDPOINTS has failed.
	if c.reason == byLocalProxy && before.cluster.searched.isUnanswered() {
		if proxies := f.search(ctx).proxies; len(proxies) == 1 {
			a.agent, a.dataDir = proxies[0].Registration, proxies[0].DataDir // for the commands in the advice
		}
	}
	if a.agent != nil {
		a.asker = f.agentOf(a.candidate).asker(ctx, k.narrowed(k.conf))
		return a
	}

	conf, err := f.configOf(ctx, k, c, before)
	if err != nil || conf == nil {
		a.err = err
		return a
	}

	// For a proxy, other sources come before --endpoints. A command with that flag means exactly those URLs.
	if k.given.HasFlag("endpoints") && k.purpose != toDiscover && len(conf.Sources.Endpoints) > 0 {
		askOnly(conf, conf.Sources.Endpoints)
	}

	a.cluster = &cluster{finder: f, conf: k.narrowed(conf), reason: c.reason}
	if c.file != nil {
		a.cluster.file = c.file.Etcd
	} else if k.hasEtcdFile() {
		a.cluster.alsoMembers = k.file.Etcd
	}
	a.asker = a.cluster
	return a
}

// configOf returns the settings with which this process asks a candidate's cluster, or nil if there is none.
func (f Finder) configOf(ctx context.Context, k *facts, c candidate, before *attempt) (*config.Config, error) {
	switch {
	case c.reason == bySettings, c.reason == byDefaults:
		k.conf.Sources.Expected = c.expected
		return k.conf, nil
	case c.reason == byEtcdctl:
		return k.conf.WithEtcdctl(f.Getenv)
	case c.file != nil:
		conf, err := c.file.Config(ctx, k.values)
		if err == nil && !conf.Sources.NamesCluster() {
			err = console.UsageError("add --initial-cluster or --endpoints", "%s names no cluster", c.file.Path)
		}
		return conf, err
	case c.reason == byEtcdctlFiles && before.outcome == namedFailed:
		conf, err := before.cluster.conf.WithEtcdctlFiles(f.Getenv)
		if conf != nil {
			_, err = loadSources(ctx, conf, remote.Credentials{})
		}
		return conf, err
	case c.reason == byDefaultPort && f.memberHasDefaultPort(ctx):
		return f.atDefaultPort(ctx, k)
	}
	return nil, nil
}

// atDefaultPort returns the settings for the member at etcd's default client port. As etcdctl does, it uses TLS if there
// are TLS files, unless the member speaks no TLS.
func (f Finder) atDefaultPort(ctx context.Context, k *facts) (*config.Config, error) {
	conf, endpoint := new(*k.conf), platform.DefaultClientURL
	if secure := "https://" + etcdctlsDefault; k.hasTLSFiles() && hasCertificate(ctx, secure) {
		with, err := conf.WithEtcdctlFiles(f.Getenv)
		if err != nil {
			return nil, err
		}
		conf, endpoint = cmp.Or(with, conf), secure
	}
	askOnly(conf, []string{endpoint})
	conf.ListenClientURLs = nil // a proxy would get other ones
	return conf, nil
}

// hasCertificate reports whether a server begins a TLS handshake.
func hasCertificate(ctx context.Context, url string) bool {
	answer, _ := new(remote.Access).InteractiveDialer("").Get(ctx, url, "/version")
	return answer.Certificate != nil
}

// ask gets the member list, if the choice can depend on it. A cluster keeps the result for the command's own question.
func (a *attempt) ask(ctx context.Context, purpose Purpose, login remote.Credentials) {
	switch {
	case a.cluster != nil:
		a.cluster.searched = a.cluster.search(ctx, login)
		if a.cluster.searched.err == nil {
			a.members = a.cluster.searched.Members
		}
	case a.asker != nil && purpose.acts():
		answer, err := a.Members(ctx, Question{login: login, Depth: health.DepthStatus})
		if err != nil {
			return
		}
		for _, row := range answer.Evidence.Members {
			a.members = append(a.members, memberOf(&row))
		}
	}
}
