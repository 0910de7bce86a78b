package lookup

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup/choose"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// EtcdctlsDefault is the endpoint of an etcdctl without settings.
const EtcdctlsDefault = "127.0.0.1:2379"

// attempt is a way that has been opened, and may have been asked.
type attempt struct {
	choose.Way
	asker // nil if there is nothing to ask, or after err

	agent   *Agent          // the agent that is asked, or nil
	cluster *cluster        // the asker, unless there is an agent
	file    *platform.Etcd  // etcd's settings file that describes the cluster, or nil
	conf    *config.Config  // the settings of the asker
	err     error           // why the settings can't be used
	members []member.Member // empty if the cluster hasn't answered, or wasn't asked
}

// try opens the ways in their order, and returns the one that the command uses. If there is a choice, it asks them.
func (f Finder) try(ctx context.Context, k *facts, ways []choose.Way, login remote.Credentials) (used *attempt, tried []*attempt) {
	if len(ways) == 1 && !ways[0].NeedsMember {
		used = f.open(ctx, k, ways[0])
		return used, []*attempt{used}
	}

	var answers []choose.Attempt
	for _, way := range ways {
		a := f.open(ctx, k, way)
		answer := a.ask(ctx, login)
		tried, answers = append(tried, a), append(answers, choose.Attempt{Way: way, Answer: answer})
		if answer == choose.Found {
			break
		}
	}
	if best := choose.Best(answers); best >= 0 {
		return tried[best], tried
	}
	return &attempt{err: k.refusal}, tried // a doubtful config file has turned out to be no member's
}

// ask searches for the cluster, which keeps the result for the command's own question.
func (a *attempt) ask(ctx context.Context, login remote.Credentials) choose.Answer {
	switch {
	case a.err != nil:
		return choose.Unusable
	case a.cluster == nil:
		return choose.Absent
	}

	found := a.cluster.search(ctx, Question{IsQuick: true, login: login})
	a.cluster.searched = found
	if found.err != nil {
		return choose.Silent
	}
	a.members = found.Members
	if a.file != nil && !slices.ContainsFunc(a.members, a.file.Is) {
		return choose.WithoutMember
	}
	return choose.Found
}

// open returns an attempt with the asker for a way.
func (f Finder) open(ctx context.Context, k *facts, way choose.Way) *attempt {
	a := &attempt{Way: way, agent: f.agentAt(k, way.Place), file: k.files[way.File.Path]}
	if way.Place == choose.EtcdConfig {
		a.file = k.file
	}

	a.conf, a.err = f.configOf(ctx, k, a)
	if a.err == nil && way.WithEtcdctlFiles {
		a.conf, a.err = f.withEtcdctlFiles(ctx, a.conf)
	}
	switch {
	case a.err != nil, a.conf == nil:
		return a
	case a.agent != nil:
		a.asker = a.agent.asker(ctx, a.conf)
		return a
	case k.EndpointsFlag && k.Command != choose.Discover:
		// For a proxy, other sources come before --endpoints. A command with that flag means exactly those URLs.
		askOnly(a.conf, a.conf.Sources.Endpoints)
	}

	a.cluster = &cluster{finder: f, conf: a.conf, way: way, file: a.file, alsoMembers: k.file}
	a.asker = a.cluster
	return a
}

// configOf returns the settings with which this process asks, or nil if there is nothing to ask.
func (f Finder) configOf(ctx context.Context, k *facts, a *attempt) (*config.Config, error) {
	if a.file != nil {
		conf, err := a.file.Config(ctx, k.values)
		if err == nil && !conf.Sources.NamesCluster() {
			err = console.UsageError("add --initial-cluster or --endpoints", "%s names no cluster", a.file.Path)
		}
		return conf, err
	}

	conf, err := k.parse(a.Level)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(conf.DataDir); k.dataDir == "" && k.DependsOnMachine() && err == nil && !datadir.Trusted(info) {
		conf.DataDir = "" // another user owns the default directory, and may have put other servers into its cluster file
	}

	switch {
	case a.Place == choose.EtcdctlVariables:
		return conf.WithEtcdctl(f.Getenv)
	case a.Place == choose.DefaultClientURL && f.memberHasDefaultPort(ctx):
		return f.atDefaultPort(ctx, k, conf)
	case a.Place == choose.DefaultClientURL:
		return nil, nil
	case a.Place == choose.Sources && k.isMembersOwnFile():
		conf.Sources.Expected = k.file // another cluster may have the file's URLs by now
	}
	return conf, nil
}

// parse returns the settings as a proxy reads them, with only the sources of one level.
func (k *facts) parse(level choose.Level) (*config.Config, error) {
	values := maps.Clone(k.all)
	for name, inFile := range k.inFile {
		if level == choose.OnlyConfig && config.IsSource(name) && inFile.Text != "" { // no variable overrides it
			values[name] = inFile
		}
	}
	conf, err := values.Parse()
	if err != nil {
		return nil, err
	}

	if level != choose.AllLevels {
		conf.KeepSources(setBy[level])
	}
	if k.InDemo {
		conf.DataDir = k.dataDir
	}
	return conf, nil
}

var setBy = map[choose.Level]discover.SetBy{
	choose.OnlyFlags: discover.SetByFlag, choose.OnlyVariables: discover.SetByVariable, choose.OnlyConfig: discover.SetByFile,
	choose.NoSources: discover.SetByFlag, // there is no such flag, or it would have come first
}

// isMembersOwnFile reports whether the sources stand for the cluster of the member in the config file. A proxy's file
// doesn't have its own name in its initial-cluster.
func (k *facts) isMembersOwnFile() bool {
	return k.file != nil && k.file.ListsItself() && !k.file.IsOurs() && !k.SourceFlag && k.Command != choose.Discover
}

// withEtcdctlFiles returns conf with the TLS files in etcdctl's variables, or nil if they change nothing.
func (f Finder) withEtcdctlFiles(ctx context.Context, conf *config.Config) (*config.Config, error) {
	conf, err := conf.WithEtcdctlFiles(f.Getenv)
	if conf != nil {
		_, err = loadSources(ctx, conf, remote.Credentials{})
	}
	return conf, err
}

// atDefaultPort returns the settings for the member at etcd's default client port. As etcdctl does, it uses TLS if there
// are TLS files, unless the member speaks no TLS.
func (f Finder) atDefaultPort(ctx context.Context, k *facts, conf *config.Config) (*config.Config, error) {
	endpoint := platform.DefaultClientURL
	if secure := "https://" + EtcdctlsDefault; k.HasTLSFiles && hasCertificate(ctx, secure) {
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
