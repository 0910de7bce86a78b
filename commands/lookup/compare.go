package lookup

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// This file is the part of the gate that answers one question: do two settings lead to the same cluster? Commands also ask
// it before they send etcdctl's password.
//
// The cluster ID usually settles the question, with two exceptions. A cluster that doesn't answer shows no ID. And a
// stock etcd, a single member with the default peer URL, has the same ID on every machine (see member.IsStock). In
// these cases, etcd's settings file or the addresses have to decide.

// side is one of two clusters that are compared.
type side struct {
	*Target
	name   string       // the setting that names it
	answer *ask.Members // nil if it hasn't answered
	err    error        // why it can't be asked
}

// relation is the result of compare.
type relation int

const (
	unknown relation = iota
	same
	different
)

// checkSettings refuses if another setting names another cluster. If the two can't be compared, it only refuses Delete.
func (t *Target) checkSettings(ctx context.Context, answer *ask.Members) error {
	defer t.finder.Await("comparing the clusters that this machine's settings name")()
	others, chosen := t.others(ctx, answer), &side{Target: t, answer: answer}
	if t.unread != nil && t.purpose == Delete {
		others = append(others, &side{Target: &Target{cluster: &ask.Cluster{File: t.unread}}, name: t.unread.Path, err: t.unread.Err})
	}

	for _, other := range others {
		switch found := compare(ctx, chosen, other); {
		case found == different, found == unknown && t.purpose == Delete:
			return twoClusters(chosen, other)
		case found == unknown:
			t.finder.Notef("using %s; it can't be compared with %s", chosen.describe(), other.describe())
		}
	}
	return t.checkStock(ctx, answer)
}

// others returns the settings that the list has passed over, although the operator may mean them. It asks nobody.
func (t *Target) others(ctx context.Context, answer *ask.Members) (others []*side) {
	s := t.settings
	if s == nil || s.HasFlag(discover.SourceFlags...) {
		return nil
	}

	// --config-file must agree with the settings that would override it for a proxy.
	other := &side{Target: &Target{finder: t.finder.Quiet(), settings: s}}
	switch usesFile := t.setBy == discover.SetByFile; {
	case !s.HasFlag(config.FileFlag):
	case s.isDecidedByFlag() && t.agent == nil:
		other.name, other.err = s.dataDir, other.useAgent(ctx, t.finder.AgentIn(ctx, s.dataDir))
		others = append(others, other)
	case usesFile && s.hasSourceVariable():
		other.name, other.err = "the ETCD_ variables", other.useSettings(ctx, discover.SetByVariable)
		others = append(others, other)
	case !usesFile && (s.hasSourceVariable() || s.Variables["data-dir"].Text != ""): // they may have led past the file
		if inFile := t.finder.inConfigFile(ctx, s.Given); inFile != nil {
			others = append(others, inFile)
		}
	}

	if config.EtcdctlNamesCluster(t.finder.Getenv) && !t.isEtcdctls && !s.isDecidedByFlag() {
		others = append(others, (&side{Target: t, answer: answer}).etcdctls())
	}
	return others
}

// inConfigFile returns the cluster that the config file names without the variables, or nil if it names none.
func (f Finder) inConfigFile(ctx context.Context, given config.Given) *side {
	given.Variables = maps.Clone(given.Variables)
	maps.DeleteFunc(given.Variables, func(name string, _ config.Value) bool {
		return slices.Contains(ChoosingFlags, name) || config.IsSource(name)
	})
	s, err := f.Quiet().read(ctx, Check, given)
	if err != nil || (s.dataDir == "" && !s.all.HasSource() && (s.file == nil || !s.file.NamesCluster())) {
		return nil
	}
	t := &Target{finder: f.Quiet(), settings: s}
	return &side{Target: t, name: given.File().Text, err: t.choose(ctx)}
}

// etcdctls returns the cluster in etcdctl's variables. The TLS files that they lack are those of s.
func (s *side) etcdctls() *side {
	variables, values := config.EtcdctlValues(s.finder.Getenv), config.Values{}
	if s.answer != nil {
		values = config.AgentValues(s.answer.TLS, s.answer.Guard)
	} else if s.cluster != nil && s.conf != nil {
		values = config.AgentValues(s.conf.TLSSettings(), s.cluster.Guard())
	}
	maps.Copy(values, variables)

	other := &side{Target: &Target{finder: s.finder.Quiet(), isEtcdctls: true}, name: config.EtcdctlSource(s.finder.Getenv)}
	conf, err := values.Parse()
	if other.err = err; err == nil {
		// An endpoint without a scheme is https with the files of s, and http without them. Try both.
		if plain, err := variables.Parse(); err == nil {
			conf.Sources.Endpoints = member.AppendNew(plain.Sources.Endpoints, conf.Sources.Endpoints...)
		}
		conf.DataDir = ""
		other.use(&ask.Cluster{Conf: conf})
	}
	return other
}

// CheckEtcdctlsVariables returns an error if etcdctl's variables may lead to another cluster than the config file. Even
// silence counts, because etcdctl would wait for whatever starts there.
func (f Finder) CheckEtcdctlsVariables(ctx context.Context, given config.Given) error {
	inFile := f.inConfigFile(ctx, given)
	if inFile == nil {
		return nil
	}
	if named := inFile.ask(ctx).etcdctls().ask(ctx); compare(ctx, named, inFile) != same {
		return twoClusters(named, inFile)
	}
	return nil
}

// ask asks a side for its cluster ID, unless it has been asked.
func (s *side) ask(ctx context.Context) *side {
	if s.answer == nil && s.err == nil {
		s.answer, s.err = s.asker.Members(ctx, ask.Question{Depth: health.DepthNear, IsQuick: true})
	}
	return s
}

// compare reports whether b is the cluster of a, which has been asked. It asks b once. The strongest evidence comes first:
// a shared URL proves little, because a stray member or another cluster may have that address by now.
func compare(ctx context.Context, a, b *side) relation {
	members, haveAnswered := cmp.Or(a.answer, new(ask.Members)).List(), b.ask(ctx).answer != nil && a.answer != nil
	switch file := b.file(); {
	case haveAnswered && a.answer.ClusterID != b.answer.ClusterID:
		return different
	case haveAnswered && a.answer.ClusterID != member.StockClusterID && !member.IsStock(members...): // the ID is unique
		return same
	case b.answer == nil && file != nil && file.Names(members):
		return same
	case b.answer == nil && file != nil && file.IsMember() && len(members) > 0: // a lacks the file's member
		return different
	case overlap(addressesOf(ctx, a.urls()), addressesOf(ctx, b.urls())):
		return same
	case haveAnswered: // two stock etcds
		return different
	}
	return unknown
}

// urls returns the URLs that lead to a side from this machine, as far as they are known. It leaves out etcd's default
// URLs and those that a stock member advertises, unless it has answered there: they fit any cluster.
func (s *side) urls() (urls []string) {
	switch {
	case s.answer != nil:
		for _, m := range s.answer.Evidence.Members {
			if !member.IsStock(member.Member{PeerURLs: m.PeerURLs}) {
				urls = append(urls, slices.DeleteFunc(slices.Concat(m.PeerURLs, m.ClientURLs), member.IsDefaultURL)...)
			}
			if m.Answers() {
				urls = append(urls, m.AnsweredAt)
			}
		}
	case s.cluster != nil && s.conf != nil:
		urls, _ = source.ParseInitialCluster(s.conf.Sources.InitialCluster)
		urls = append(urls, s.conf.Sources.Endpoints...)
		if s.file() != nil {
			urls = slices.DeleteFunc(urls, member.IsDefaultURL)
		}
	}
	if s.agent != nil {
		urls = append(urls, s.agent.ListenClientURLs...)
	}
	return urls
}

// file returns etcd's settings file that describes a side, or nil.
func (s *side) file() *platform.Etcd { return cmp.Or(s.cluster, new(ask.Cluster)).File }

func (s *side) describe() prose.Text {
	if s.answer == nil {
		return prose.F("the cluster in %s, which can't be asked: %s", s.name, prose.OfError(s.err))
	}
	return prose.F("cluster %s (through %s)", s.answer.ClusterID, cmp.Or(s.name, s.answer.Through))
}

// flag returns what chooses a side in a hint.
func (s *side) flag() string {
	switch {
	case s.file() != nil && s.answer == nil:
		return s.file().Flag()
	case s.answer == nil:
		return endpointsFlag(cmp.Or(s.urls()...))
	}
	flag := endpointsFlag(preferred(s.answer).AnsweredAt)
	for _, name := range []string{"cacert", "cert", "key"} { // otherwise, those of the config file would count
		if path := s.finder.Getenv("ETCDCTL_" + strings.ToUpper(name)); path != "" && s.isEtcdctls {
			flag += " " + console.Quote("--"+name, path)
		}
	}
	return flag
}

// twoClusters is the refusal to choose between a and b.
func twoClusters(a, b *side) error {
	first := a.flag()
	if a.agent != nil && b.isEtcdctls && !a.settings.HasFlag(config.FileFlag) { // that flag also brings the agent's TLS files
		first = console.Quote("--data-dir", a.agent.DataDir)
	}
	hint := prose.F("for the first, add `%s`; for the second, add `%s`", first, b.flag())
	if a.answer != nil && b.answer != nil && a.answer.ClusterID == b.answer.ClusterID {
		hint = "all etcds that began with the default peer URL have this ID; " + hint
	}
	return console.UsageError(hint, "can't tell which is meant: %s or %s", a.describe(), b.describe())
}

// checkStock refuses a stock etcd on this machine, if the target's sources have a URL that may lead to another one. Both
// would advertise localhost, and have the same IDs.
func (t *Target) checkStock(ctx context.Context, answer *ask.Members) error {
	m := preferred(answer)
	if t.isLocal || !member.IsStock(answer.List()...) || !member.OnlyLocal(m.AnsweredAt) {
		return nil
	}
	search := answer.Search
	if search == nil { // only the agent knows its sources
		found, err := t.Discover(ctx)
		if err != nil {
			return err
		}
		search = found.Resolution
	}

	own := addressesOf(ctx, slices.Concat([]string{m.AnsweredAt}, m.ClientURLs, m.PeerURLs))
	for _, source := range search.Sources {
		// The other sources count even if they weren't used, because the cluster file only has the advertised URLs.
		isUnusedClusterFile := source.Name == discover.SourceClusterFile && source.State != discover.SourceUsed
		n := slices.IndexFunc(source.URLs, func(url string) bool { return !overlap(addressesOf(ctx, []string{url}), own) })
		if n >= 0 && source.Name != discover.SourceDefault && !isUnusedClusterFile {
			return console.UsageError(
				prose.F("for this machine's, use `%s`; for another one, use --endpoints with its own client URL", endpointsFlag(m.AnsweredAt)),
				"can't tell the etcd behind %s from the one at %s: all etcds with the default peer URL have the same IDs", source.URLs[n], m.AnsweredAt)
		}
	}
	return nil
}

// overlap reports whether two lists have an address in common.
func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(address string) bool { return slices.Contains(b, address) })
}

// addressesOf returns the URLs, followed by each IP:port to which they resolve, so that two names for one server
// match. For the same reason, all addresses of this machine are replaced with ::1.
func addressesOf(ctx context.Context, urls []string) []string {
	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()

	for _, raw := range urls {
		host, port := member.HostPort([]string{raw})
		ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
		for _, ip := range ips {
			if ip.IsUnspecified() || member.IsOwnAddress(ip) {
				ip = net.IPv6loopback
			}
			urls = append(urls, net.JoinHostPort(ip.String(), port))
		}
	}
	return urls
}
