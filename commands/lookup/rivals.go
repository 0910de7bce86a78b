package lookup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup/choose"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// A command that changes something doesn't guess between two clusters (law 7 in docs/design.md). So it compares its
// target with choose.Rivals.

// choosesCluster reports whether a setting can change which cluster is found.
func choosesCluster(name string) bool {
	return slices.Contains(ChoosingFlags, name) || config.IsSource(name)
}

// CheckRivals returns an error if a command would change one of two clusters. If it deletes data, it also refuses if
// the two can't be compared.
func (t *Target) CheckRivals(ctx context.Context, deletesData bool) error {
	k, rivals := t.facts, t.rivals()
	if len(rivals) == 0 {
		return nil
	}
	defer t.finder.Await("comparing the clusters that this machine's settings name")()
	chosen := t.identify(ctx)
	if chosen.err != nil {
		return t.withAlternative(ctx, chosen.err)
	}
	t.pin = cmp.Or(t.pin, chosen.id) // a source that is silent now may answer the next question
	for _, rival := range rivals {
		other := t.finder.Quiet().identifyRival(ctx, k, rival, chosen)
		if rival.Place == choose.DefaultPeerURLs { // with --endpoints, the command would lack the file's certificates
			chosen.flag = t.file.Flag()
		}
		switch found := compare(chosen, other); {
		case rival.Place == choose.DefaultPeerURLs && other.err != nil: // a guess has to answer
		case found == different, found == unknown && deletesData:
			return twoClusters(k.Command == choose.Defrag && !k.DataDirFlag, chosen, other)
		case found == unknown:
			t.finder.Notef("using %s; it can't be compared with %s", chosen.describe(), other.describe())
		}
	}
	return nil
}

func (t *Target) rivals() []choose.Way {
	if t.facts == nil {
		return nil
	}
	return choose.Rivals(t.facts.Facts, t.Way)
}

// identifyRival asks a rival, without a login. A config file that names no cluster stands for the chosen one.
func (f Finder) identifyRival(ctx context.Context, k *facts, rival choose.Way, chosen identity) identity {
	switch rival.Place {
	case choose.EtcdctlVariables:
		who := f.etcdctlsCluster(ctx, chosen.tls)
		if who.flag == "" || k.given.File().Text == "" {
			return who
		}
		// The flags in the hint must also name etcdctl's TLS files. Otherwise, those of the config file would count.
		for _, name := range []string{"cacert", "cert", "key"} {
			if path := f.Getenv("ETCDCTL_" + strings.ToUpper(name)); path != "" {
				who.flag += " " + console.Quote("--"+name, path)
			}
		}
		return who
	case choose.ConfigAlone:
		return *cmp.Or(f.filesCluster(ctx, k.given), &chosen)
	default:
		return f.identifyWay(ctx, k, rival)
	}
}

// identifyWay asks a way that the command doesn't use, without a login.
func (f Finder) identifyWay(ctx context.Context, k *facts, way choose.Way) identity {
	a := f.open(ctx, k, way)
	if a.asker == nil && a.err == nil {
		return identity{err: errSilent}
	}
	who := (&Target{attempt: a}).identify(ctx)
	switch {
	case a.file != nil && !a.file.IsEmpty():
		who.name, who.flag = a.file.Path, a.file.Flag()
	case who.name != "": // it has answered
	case a.agent != nil:
		who.name = a.agent.DataDir
	default:
		who.name = "the ETCD_ variables"
	}
	return who
}

// filesCluster identifies the cluster that the config file names without the variables, or returns nil if there is none.
func (f Finder) filesCluster(ctx context.Context, given config.Given) *identity {
	given.Variables = maps.Clone(given.Variables)
	maps.DeleteFunc(given.Variables, func(name string, _ config.Value) bool { return choosesCluster(name) })
	k, err := f.readSettings(ctx, choose.Members, given)
	if err != nil || !k.identifiesCluster() {
		return nil
	}
	who := f.find(ctx, k, remote.Credentials{}).identify(ctx)
	who.name, who.file = given.File().Text, k.file
	return &who
}

// identifiesCluster reports whether the settings stand for one cluster, rather than for whatever runs on this machine.
func (k *facts) identifiesCluster() bool {
	return k.dataDir != "" || k.all.HasSource() || (k.file != nil && k.file.NamesCluster())
}

// CheckEtcdctlsVariables returns an error if etcdctl's variables may lead to another cluster than the config file.
func (f Finder) CheckEtcdctlsVariables(ctx context.Context, given config.Given) error {
	f = f.Quiet()
	inFile := f.filesCluster(ctx, given)
	if inFile == nil {
		return nil
	}
	switch named := f.etcdctlsCluster(ctx, inFile.tls); {
	case compare(named, *inFile) == same: // it doesn't matter which of the two etcdctl follows
	case named.err == nil:
		return twoClusters(false, named, *inFile)
	case named.isSilent: // etcdctl would wait for whatever starts there
		return console.Fail(console.ExitFailed, fmt.Errorf("etcdctl's variables may name another cluster than %s: %w", inFile.name, named.err),
			"unset ETCDCTL_ENDPOINTS and ETCDCTL_DISCOVERY_SRV, or add --endpoints")
	}
	return nil // etcdctl reports other errors, or has been told not to verify
}

// etcdctlsCluster identifies the cluster in etcdctl's variables. tls has the files that those lack.
func (f Finder) etcdctlsCluster(ctx context.Context, tls config.Values) identity {
	variables, values := config.EtcdctlValues(f.Getenv), config.Values{}
	maps.Copy(values, tls)
	maps.Copy(values, variables)
	source := "discovery-srv"
	if variables[source].Text == "" {
		source = "endpoints"
	}
	conf, err := values.Parse()
	who := identity{err: err}
	if err == nil {
		// An endpoint without a scheme is https with the files in tls, and http without them. Try both.
		if plain, err := variables.Parse(); err == nil {
			conf.Sources.Endpoints = slices.Compact(slices.Sorted(slices.Values(append(conf.Sources.Endpoints, plain.Sources.Endpoints...))))
		}
		conf.DataDir = ""
		c := &cluster{finder: f, conf: conf}
		c.searched = c.search(ctx, Question{IsQuick: true})
		// Unlike in isUnanswered, a TLS error never counts as silence, because etcdctl may have been told not to verify.
		isSilent := c.searched.err != nil && c.searched.Resolution != nil && !c.searched.hasTLSError()
		who = (&Target{attempt: &attempt{asker: c}}).identify(ctx)
		who.isSilent, who.addresses = isSilent, append(who.addresses, addressesOf(ctx, conf.Sources.Endpoints)...)
		who.flag = cmp.Or(who.flag, console.Quote("--"+source, variables[source].Text))
	}
	who.name = variables[source].Where
	return who
}

// twoClusters is the refusal to choose between a and b. Its hint can't offer --data-dir if the line already has that
// flag, or is for etcdctl, which has its own.
func twoClusters(offersDataDir bool, a, b identity) error {
	hint := prose.F("for the first, add `%s`; for the second, add `%s`", a.flagFor(offersDataDir), b.flagFor(offersDataDir))
	if a.id == b.id {
		hint = "all etcds that began with the default peer URL have this ID; " + hint
	}
	return console.UsageError(hint, "can't tell which is meant: %s or %s", a.describe(), b.describe())
}

// strayFailure is the refusal to choose between a stray member and the cluster that lists it.
func strayFailure(answer *Members) error {
	var larger identity
	larger.add(answer)
	return twoClusters(false, larger, strayOf(answer))
}

// HiddenStrayFailure is the same refusal, if auth has hidden the larger cluster at first.
func HiddenStrayFailure(cluster, strayMember *Members) error {
	var larger, stray identity
	larger.add(cluster)
	stray.add(strayMember)
	stray.name = "the stray member " + strayMember.Evidence.Members.Answering().Names("and")
	return twoClusters(false, larger, stray)
}

func (who identity) flagFor(offersDataDir bool) string {
	if who.dataDir != "" && offersDataDir {
		return console.Quote("--data-dir", who.dataDir)
	}
	return cmp.Or(who.flag, "--endpoints URL")
}

func (who identity) describe() prose.Text {
	if who.err != nil {
		return prose.F("the cluster in %s, which can't be asked: %s", who.name, prose.OfError(who.err))
	}
	return prose.F("cluster %s (through %s)", who.id, who.name)
}

// CheckStock returns an error if a stock etcd has answered on this machine, but the target was named by a URL that may
// lead to another one. Both would advertise localhost, and have the same IDs: see member.IsStock.
func (t *Target) CheckStock(ctx context.Context, members health.Rows) error {
	isLocalStock := len(members) == 1 && member.IsStock(memberOf(&members[0])) && member.OnlyLocal(members[0].AnsweredAt)
	if !isLocalStock || t.Place == choose.PlatformFile { // a platform's file is about this machine's etcd
		return nil
	}

	m := members[0]
	own := addressesOf(ctx, slices.Concat([]string{m.AnsweredAt}, m.ClientURLs, m.PeerURLs))
	named, err := t.namedOtherThan(ctx, own)
	if err != nil || len(named) == 0 {
		return err
	}
	return console.UsageError(
		prose.F("for this machine's, use `%s`; for another one, use --endpoints with its own client URL", console.Quote("--endpoints", m.AnsweredAt)),
		"can't tell the etcd behind %s from the one at %s: all etcds with the default peer URL have the same IDs", named[0], m.AnsweredAt)
}

// namedOtherThan returns the URLs in the target's sources that lead to none of these addresses: see addressesOf.
func (t *Target) namedOtherThan(ctx context.Context, addresses []string) (urls []string, _ error) {
	found, err := t.Discover(ctx)
	if err != nil {
		return nil, err
	}
	for _, source := range found.Resolution.Sources {
		// The other sources count even if they weren't used, because the cluster file only has the advertised URLs.
		isUnusedClusterFile := source.Name == discover.SourceClusterFile && source.State != discover.SourceUsed
		if source.Name != discover.SourceDefault && !isUnusedClusterFile {
			urls = append(urls, source.URLs...)
		}
	}
	return slices.DeleteFunc(urls, func(url string) bool { return overlap(addressesOf(ctx, []string{url}), addresses) }), nil
}
