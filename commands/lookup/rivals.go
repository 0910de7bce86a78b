package lookup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// A command that changes something doesn't guess between two clusters (law 7 in docs/design.md). The order in choose.go
// passes over settings with which the operator may mean another cluster. Those are the rivals of the choice.

// rivalsOf returns what must lead to the same cluster as the attempt that is used. It does no I/O.
func rivalsOf(k *facts, used *attempt) (rivals []candidate) {
	// The first rival is the file in --config-file, if --data-dir or a variable may have overridden its cluster.
	mayOverrideFile := k.given.HasFlag("data-dir") || slices.ContainsFunc(slices.Collect(maps.Keys(k.given.Variables)), choosesCluster)
	if k.given.HasFlag(config.FileFlag) && mayOverrideFile && !k.given.HasFlag(discover.SourceFlags...) {
		rivals = append(rivals, candidate{reason: byConfigFile})
	}
	if k.isDecided() { // a flag overrides the other two rivals
		return rivals
	}

	// The second is the cluster in etcdctl's variables.
	if k.etcdctlHasCluster && used.reason != byEtcdctl {
		rivals = append(rivals, candidate{reason: byEtcdctl})
	}

	// The third is a member in this machine's files, if the command has only found whatever answers at the default URLs.
	describesUsed := func(file *etcdFile) bool { return file.isMember && file.NamesCluster() && file.Names(used.members) }
	if used.meansOneCluster() || k.purpose == toRunEtcdctl || slices.ContainsFunc(k.files, describesUsed) {
		return rivals
	}
	for _, file := range k.files {
		isUnreadable := file.Err != nil && file.Platform != nil
		if (file.isMember && file.NamesCluster()) || isUnreadable {
			rivals = append(rivals, candidate{reason: byPlatform, file: file})
		}
	}
	return rivals
}

// choosesCluster reports whether a setting can change which cluster is found.
func choosesCluster(name string) bool {
	return slices.Contains(choosingFlags, name) || name == "discovery-endpoints" || name == "discovery-srv-name"
}

// checkRivals returns an error if a command would change one of two clusters.
func (t *Target) checkRivals(ctx context.Context, k *facts) error {
	if !k.purpose.changes() || len(t.rivals) == 0 {
		return nil
	}
	chosen := t.identify(ctx)
	if chosen.err != nil {
		return chosen.err
	}
	t.pin = cmp.Or(t.pin, chosen.id) // a source that is silent now may answer the next question
	for _, rival := range t.rivals {
		other := t.finder.Quiet().identifyRival(ctx, k, rival, chosen)
		switch found := compare(chosen, other); {
		case found == different, found == unknown && k.purpose == ToDelete:
			return twoClusters(k.purpose != toRunEtcdctl && !k.given.HasFlag("data-dir"), chosen, other)
		case found == unknown:
			t.finder.Notef("using %s; it can't be compared with %s", chosen.describe(), other.describe())
		}
	}
	return nil
}

// identifyRival asks a rival, without a login. A config file that names no cluster stands for the chosen one.
func (f Finder) identifyRival(ctx context.Context, k *facts, rival candidate, chosen identity) identity {
	switch rival.reason {
	case byEtcdctl:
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
	case byConfigFile:
		return *cmp.Or(f.filesCluster(ctx, k.given), &chosen)
	default:
		who := (&Target{attempt: f.open(ctx, k, rival, nil)}).identify(ctx)
		who.name, who.flag = rival.file.Path, rival.file.Flag()
		return who
	}
}

// filesCluster identifies the cluster that the config file names without the variables, or returns nil if there is none.
func (f Finder) filesCluster(ctx context.Context, given config.Given) *identity {
	given.Variables = maps.Clone(given.Variables)
	maps.DeleteFunc(given.Variables, func(name string, _ config.Value) bool { return choosesCluster(name) })
	k, err := f.readSettings(ctx, ToCheck, given)
	if err != nil || !k.identifiesCluster() {
		return nil
	}
	t, _ := f.find(ctx, k, remote.Credentials{})
	who := t.identify(ctx)
	who.name, who.file = given.File().Text, k.file
	return &who
}

// identifiesCluster reports whether the settings stand for one cluster, rather than for whatever runs on this machine.
func (k *facts) identifiesCluster() bool {
	if k.dataDir != "" {
		return true
	}
	return (k.refusal == nil && k.conf.Sources.NamesCluster()) || (k.file != nil && k.file.NamesCluster())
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
		c.searched = c.search(ctx, remote.Credentials{})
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
