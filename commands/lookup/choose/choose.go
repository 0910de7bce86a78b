// Package choose decides whom a command asks. It does no I/O: package lookup gathers the [Facts], and asks.
//
// The rule is that the first entry of a list that names a cluster is used, even if it is silent. Only a guess has to
// answer. Start with [Ways], which is that list, as in docs/reference/lookup.md. If it returns several ways, [Best]
// picks one by their answers. Before a change, the command also compares its cluster with the [Rivals].
package choose

import (
	"errors"
	"slices"
)

// Way is a way to ask a cluster.
type Way struct {
	Place Place
	File  File  // only for PlatformFile
	Level Level // for Sources, and for a proxy that may be stopped

	WithEtcdctlFiles bool // the TLS files in etcdctl's variables are added
	NeedsMember      bool // the way only counts if the cluster answers, and lists the file's member
}

// Place is where a cluster is named, or guessed.
type Place int

// The places.
const (
	Sources          Place = iota // the sources in flags, variables or a proxy's config file
	EtcdConfig                    // the config file, read as etcd's; sources in flags replace its URLs
	DataDir                       // the proxy in a data directory or, if that is stopped, its cluster file
	Proxy                         // the only proxy on this machine
	EtcdctlVariables              // the cluster in etcdctl's variables, with etcdctl's TLS files
	Service                       // the stopped service, whose member knows its cluster
	PlatformFile                  // one of Machine.Files
	DefaultPeerURLs               // localhost:2380, where a proxy without settings looks
	DefaultClientURL              // localhost:2379, if a member listens there
	ConfigAlone                   // what the config file leads to without the variables; only for Rivals
)

// Level says which sources count. The endpoints of other levels are tried too, but only if they lead to the same cluster.
type Level int

// The levels.
const (
	AllLevels Level = iota // as for a proxy: flags override variables, and variables override the file
	OnlyFlags
	OnlyVariables
	OnlyConfig
	NoSources // only a proxy's cluster file counts
)

// These errors mean that the command asks nobody. It exits with 2 for the first one, and usually with 8 for the others.
var (
	ErrSeveralProxies = errors.New("several proxies are running")
	ErrProxyBlocked   = errors.New("the proxy can't answer")
	ErrNoProxy        = errors.New("no proxy is running")
)

// Ways returns whom a command asks. Several ways either lead to the same named cluster, or are guesses. If none
// answers, the command exits with 3, and smoke-test with 1.
func Ways(f Facts) ([]Way, error) {
	switch {
	case f.SourceFlag, f.Config.IsFlag && f.Config.namesCluster(): // 1, 2: a flag, or --config-file
		return f.settings(), nil
	case f.DataDirFlag, f.InDemo: // 3: --data-dir, or the demo
		return f.proxy(DataDir), nil
	case f.SourceVariable, f.Config.namesCluster(): // 4, 5: a variable, or ETCD_CONFIG_FILE; but etcd's own file comes first
		return f.settings(), nil
	case f.DataDirIsOurs: // 6: ETCD_DATA_DIR, or the key data-dir
		return f.proxy(DataDir), nil

	case f.Proxies == 1: // 7: this machine's proxy, even if it can't answer
		return f.proxy(Proxy), nil
	case f.Proxies > 1:
		return nil, ErrSeveralProxies
	case f.Command.NeedsProxy() && f.ServiceHasMember: // for these commands, the list ends here
		return []Way{{Place: Service}}, nil
	case f.Command.NeedsProxy():
		return nil, ErrNoProxy
	case f.IsProxyBlocked && !f.yieldsToMember():
		return nil, ErrProxyBlocked

	case f.EtcdctlCluster: // 8: etcdctl's variables
		return []Way{{Place: EtcdctlVariables}}, nil
	case f.ServiceHasFailed && f.Command == Discover: // without settings, it can only show a proxy's default search
		return []Way{{Place: DefaultPeerURLs}}, nil
	case f.ServiceHasFailed: // 9: the service's member
		return []Way{{Place: Service}}, nil
	}

	// 10: a platform's file, a member's before a client's.
	for _, namesCluster := range []func(File) bool{File.hasData, File.mayHaveData, File.isClient} {
		if i := slices.IndexFunc(f.Files, namesCluster); i >= 0 {
			return []Way{{Place: PlatformFile, File: f.Files[i]}}, nil
		}
	}

	// Nothing names a cluster. The files that remain are left over, say too little, or can't be read.
	return f.Guesses(), nil
}

// DependsOnMachine reports whether the settings leave the choice to entry 7 or a later one.
func (f Facts) DependsOnMachine() bool {
	return !f.SourceFlag && !f.SourceVariable && !f.Config.namesCluster() && !f.DataDirFlag && !f.InDemo && !f.DataDirIsOurs
}

func (c Config) namesCluster() bool { return c.HasSource || c.mayBeEtcds() }

func (c Config) mayBeEtcds() bool { return c.Owner != OfProxy }

// hasData leaves out an empty file. Debian's package leaves one, and data, even if only its etcdctl was wanted.
func (file File) hasData() bool { return file.IsMember && file.Data == DataPresent && !file.IsEmpty }

// mayHaveData reports whether nothing shows that a particular member's file is left over.
func (file File) mayHaveData() bool {
	return file.IsMember && file.Data == DataUnknown && file.Identifies
}

// isClient leaves out a client of localhost, such as kubeadm's usual API server, which names no particular cluster.
func (file File) isClient() bool { return !file.IsMember && file.Identifies }

// yieldsToMember reports whether a blocked proxy is passed over. That is for the package on a machine that runs etcd:
// its service waits for the member's port, and stands for no cluster of its own.
func (f Facts) yieldsToMember() bool {
	hasMembersFile := slices.ContainsFunc(f.Files, func(file File) bool { return file.IsMember })
	return f.IsProxyUnused && hasMembersFile && !f.EtcdctlCluster
}

// settings returns the ways to the cluster that flags, variables or the config file name.
func (f Facts) settings() []Way {
	sources := Way{Place: Sources, Level: f.level()}
	var ways []Way
	switch f.Config.Owner {
	case OfProxy:
		ways = []Way{sources}
	case OfEtcd: // variables only add URLs of the file's cluster
		ways = []Way{{Place: EtcdConfig}}
	case OfEither:
		ways = []Way{sources, {Place: EtcdConfig, NeedsMember: true}}
	case OfEtcdOrBroken: // people check a proxy's file with "discover", so that reports the mistake unless it finds the member
		ways = []Way{{Place: EtcdConfig, NeedsMember: f.Command == Discover}}
	}

	// The certificates for --endpoints may only be in etcdctl's variables. They may also be for another cluster, so
	// they come second.
	if f.EndpointsFlag && f.EtcdctlFiles && f.Command != Discover {
		again := ways[0]
		again.WithEtcdctlFiles = true
		ways = append(ways, again)
	}
	return ways
}

// level returns the first of the entries 1, 2, 4 and 5 that has a source.
func (f Facts) level() Level {
	switch {
	case f.Command == Discover:
		return AllLevels
	case f.SourceFlag:
		return OnlyFlags
	case f.Config.IsFlag && f.Config.HasSource:
		return OnlyConfig
	case f.SourceVariable:
		return OnlyVariables
	}
	return OnlyConfig
}

// proxy returns the way to a proxy. But a running proxy only searches with its own settings, so "discover" with other
// flags searches by itself. Beside another user's proxy, the flags are for its client URL.
func (f Facts) proxy(place Place) []Way {
	if f.Command == Discover && f.HasSearchFlags && !f.ProxyIsOtherUsers {
		return []Way{{Place: Sources, Level: AllLevels}}
	}
	return []Way{f.atProxy(place)}
}

// atProxy returns the way to a proxy. If that is stopped, no source in a variable or a file replaces its cluster file.
func (f Facts) atProxy(place Place) Way {
	if f.Command == Discover {
		return Way{Place: place, Level: AllLevels}
	}
	return Way{Place: place, Level: NoSources}
}

// Guesses returns the ways to any etcd on this machine: through its files, and then at the default URLs.
func (f Facts) Guesses() (ways []Way) {
	for _, file := range f.Files {
		// A package leaves an empty file even if its etcd has never run, so its failure says nothing.
		ways = append(ways, Way{Place: PlatformFile, File: file, NeedsMember: file.IsEmpty && file.Data != DataPresent})
	}
	ways = append(ways, Way{Place: DefaultPeerURLs})

	// A client's file, or an unreadable one, may have the TLS files for the client port, and a call without them takes
	// seconds to fail.
	mayNeedTLS := slices.ContainsFunc(f.Files, func(file File) bool { return !file.IsMember })
	if f.HasTLSFiles || !mayNeedTLS {
		ways = append(ways, Way{Place: DefaultClientURL})
	}
	return ways
}
