package lookup

import (
	"cmp"
	"errors"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// This file has the order in docs/reference/lookup.md, "Which proxy and which cluster". It does no I/O.

// reason is why something is a candidate. The reasons are in the order of precedence, apart from localEtcd.
type reason int

const (
	bySettings     reason = iota // flags, variables or the config file name its cluster, as they would for a proxy
	byConfigFile                 // the config file, read as etcd's
	byEtcdctlFiles               // the previous candidate again, with the TLS files in etcdctl's variables
	byLocalProxy                 // this machine's proxy, if nothing answers at ETCD_ENDPOINTS
	byDataDir                    // its data directory is named, or is the demo's
	byOnlyAgent                  // it is the only agent on this machine
	byService                    // the packaged service isn't running, but has a member
	byEtcdctl                    // etcdctl's variables name its cluster
	byPlatform                   // a platform has left its file
	byDefaults                   // "proxy start" would find it without settings
	byDefaultPort                // a member that no file describes may listen at etcd's default client URL
)

// candidate is an agent or a cluster that a command may ask.
type candidate struct {
	reason reason

	agent   *control.Registration
	dataDir string // see Agent.NamedDir

	file        *etcdFile            // etcd's settings file that describes the cluster, or nil
	needsMember bool                 // the candidate is skipped unless its cluster answers, and lists the file's member
	expected    discover.Description // the only cluster that counts at the URLs of bySettings; nil = any

	note prose.Text // a note that the operator sees if this candidate is used
}

// meansOneCluster reports whether the candidate stands for one cluster, rather than for whatever runs on this machine.
func (c candidate) meansOneCluster() bool {
	return c.reason < byPlatform || (c.reason == byPlatform && c.file.NamesCluster())
}

// choice is the result of choose.
type choice struct {
	candidates []candidate // the candidates, in the order in which they are tried
	otherwise  error       // the error that ends the command if no candidate counts
}

func only(c candidate) choice { return choice{candidates: []candidate{c}} }

func refuse(err error) choice { return choice{otherwise: err} }

// choose returns whom a command may ask.
func choose(k *facts) choice {
	switch {
	case k.usesNamedCluster():
		return k.namedCluster()
	case k.dataDir != "":
		return k.agent(candidate{reason: byDataDir, agent: k.inDir, dataDir: k.dataDir})
	case len(k.agents.proxies) > 1:
		return refuse(severalFailure(k.agents.proxies))
	case len(k.agents.proxies) == 1:
		return k.agent(candidate{reason: byOnlyAgent, agent: k.agents.proxies[0].Registration, note: noteOf(k.othersErr)})
	case k.purpose.needsAgent():
		return k.stoppedAgent()
	case slices.ContainsFunc(k.agents.others, func(r foundAgent) bool { return r.skipReason <= silent }):
		return k.besideBlockedAgent()
	}
	return k.withoutAgent().withNote(noteOf(k.othersErr))
}

// usesNamedCluster reports whether the command asks a cluster that its settings name, rather than an agent or whatever
// runs on this machine.
func (k *facts) usesNamedCluster() bool {
	switch {
	case k.purpose == toControl, k.inDemo, k.isDataDirFirst():
		return false
	case k.purpose == toConnect:
		return len(k.conf.Sources.Endpoints) > 0
	}
	return k.hasEtcdFile() || k.conf.Sources.NamesCluster()
}

// isDataDirFirst reports whether the flag --data-dir overrides the settings that name a cluster.
func (k *facts) isDataDirFirst() bool {
	switch {
	case !k.given.HasFlag("data-dir"), k.given.HasFlag(discover.SourceFlags...):
		return false
	case k.given.HasFlag(config.FileFlag): // the file wins, except before a change in a directory that etcdops has used
		return k.purpose.changes() && k.hasState
	}
	return true // it overrides the variables
}

// isDecided reports whether a flag alone says which cluster a command changes. Beside a file, --data-dir may be etcd's.
func (k *facts) isDecided() bool {
	return k.given.HasFlag(discover.SourceFlags...) || (k.given.HasFlag("data-dir") && (k.hasState || !k.given.HasFlag(config.FileFlag)))
}

// narrowed returns a copy of conf. If a flag says which cluster a command changes, the copy keeps only the sources in
// flags, so that no other source can come before them, or replace them.
func (k *facts) narrowed(conf *config.Config) *config.Config {
	conf = new(*conf)
	if k.purpose.changes() && k.isDecided() {
		conf.KeepSourceFlags()
	}
	return conf
}

func (k *facts) hasTLSFiles() bool {
	return k.etcdctlHasFiles || k.conf.MemberFiles() != remote.TLSFiles{}
}

// hasEtcdFile reports whether the config file may be etcd's. It is a proxy's if a proxy would accept it, and a data
// directory is named.
func (k *facts) hasEtcdFile() bool { return k.file != nil && (k.refusal != nil || k.dataDir == "") }

// namedCluster returns the ways to the cluster in the settings.
func (k *facts) namedCluster() choice {
	c := only(candidate{reason: bySettings})
	if k.hasEtcdFile() {
		c = k.configFile()
	}
	switch {
	case k.purpose == toDiscover, k.purpose.needsAgent(): // these commands use exactly the settings, without a fallback
	case k.given.HasFlag("endpoints") && k.etcdctlHasFiles: // the TLS files may only be in etcdctl's variables
		c.candidates = append(c.candidates, candidate{reason: byEtcdctlFiles})
	case !k.hasEtcdFile() && k.conf.OnlyEndpointsVariable(): // ETCD_ENDPOINTS may be meant for another program
		c.candidates = append(c.candidates, candidate{reason: byLocalProxy})
	}
	return c
}

// configFile returns the ways to read a config file that may be etcd's, or a proxy's.
func (k *facts) configFile() choice {
	asEtcds := candidate{reason: byConfigFile, file: k.file}
	switch {
	case k.file.Platform != nil: // such as kubeadm's manifest, in its usual place
		return only(asEtcds)
	case k.refusal == nil:
		return k.acceptedFile(asEtcds)
	case !k.file.IsYAML: // a manifest or a file of variables, which no proxy reads
		return only(asEtcds)
	}
	return k.refusedFile(asEtcds)
}

// acceptedFile is for a file that a proxy would accept. A member may have the same keys, so only the member list shows
// whose file it is.
func (k *facts) acceptedFile(asEtcds candidate) choice {
	// "discover" shows what a proxy would do with these settings. The other commands look for the cluster that the
	// operator means, and ETCD_ENDPOINTS may be meant for another program.
	isDiscover := k.purpose == toDiscover
	if !k.conf.Sources.NamesCluster() || (!isDiscover && k.conf.OnlyEndpointsVariable()) {
		return only(asEtcds) // as a proxy's file, it would name no cluster
	}

	// A file whose own name is in its initial-cluster is a member's. Another cluster may have those URLs by now, so
	// only the member's cluster counts there, unless a flag has replaced the URLs.
	asProxys := candidate{reason: bySettings}
	isMembersFile := k.file.isMember && k.file.ListsItself() && !k.file.isOurs
	if !isDiscover && isMembersFile && !k.values.HasSourceFlag() {
		asProxys.expected = k.file.Etcd
	}
	asEtcds.needsMember = true
	return choice{candidates: []candidate{asProxys, asEtcds}}
}

// refusedFile is for a YAML file that a proxy would refuse: either it is etcd's, or it is a proxy's with a mistake.
func (k *facts) refusedFile(asEtcds candidate) choice {
	asEtcds.note = prose.F("the file is read as etcd's, but a proxy would refuse it: %s", prose.OfError(k.refusal))
	if k.purpose != toDiscover {
		return only(asEtcds)
	}

	// People check a proxy's file with "discover", so that reports the mistake, unless the file's member is found.
	if k.file.isOurs || k.dataDir != "" {
		return refuse(k.refusal)
	}
	asEtcds.needsMember = true
	return choice{candidates: []candidate{asEtcds}, otherwise: k.refusal}
}

// agent returns c. But a running agent only searches with its own settings, so "discover" with other flags searches by
// itself.
func (k *facts) agent(c candidate) choice {
	otherFlags := len(k.given.Flags)
	if k.given.HasFlag("data-dir") {
		otherFlags--
	}

	// A config file that has led here is the agent's own. And for another user's agent, the flags are for its client URL.
	areFlagsForAgent := k.given.HasFlag(config.FileFlag) || c.agent.Forbidden
	if k.purpose == toDiscover && otherFlags > 0 && !areFlagsForAgent {
		return only(candidate{reason: bySettings})
	}
	return only(c)
}

// stoppedAgent is for a command that needs an agent, while none can be asked.
func (k *facts) stoppedAgent() choice {
	switch {
	case k.service.hasMember:
		return k.stoppedService()
	case k.othersErr != nil:
		return refuse(k.othersErr)
	case k.agents.hidden:
		return refuse(console.Fail(console.ExitNoProxy, errors.New("found no proxy, but can't see all processes"),
			"if one is running, add its --data-dir, or run this command as root"))
	}
	return refuse(ErrNoProxy)
}

func (k *facts) stoppedService() choice {
	return only(candidate{reason: byService, agent: control.Named(k.service.dataDir), dataDir: k.service.dataDir})
}

// besideBlockedAgent is for an agent that would be asked, but can't answer. The command fails, unless the cause
// may be that this machine's etcd has the agent's port.
func (k *facts) besideBlockedAgent() choice {
	switch s := k.service; {
	case !errors.Is(k.othersErr, errNotStarted), len(k.files) == 0: // the agent has started, or no etcd here can have its port
		return refuse(k.othersErr)
	case k.etcdctlHasCluster, s.hasFailedMember: // the operator may mean that cluster, or the service's own member
		return refuse(k.othersErr)
	case s.foundPortTaken: // the service has seen that member itself; the note says "if", because its settings may have changed since
		return k.localEtcd().withNote(noteOf(k.othersErr) + "; if a member has its port, get other settings from `etcdops proxy discover`")
	case s.hasList, s.hasMember: // the service has had a cluster, which the operator may mean
		return refuse(k.othersErr)
	}

	// The service has never started. Only a file whose member runs may explain that.
	c := refuse(k.othersErr)
	for _, file := range k.files {
		c.candidates = append(c.candidates, candidate{reason: byPlatform, file: file, needsMember: true, note: noteOf(k.othersErr)})
	}
	return c
}

func (k *facts) withoutAgent() choice {
	switch {
	case k.etcdctlHasCluster:
		return only(candidate{reason: byEtcdctl})
	case !k.service.hasFailedMember:
		return k.localEtcd()
	case k.purpose == toDiscover:
		return only(candidate{reason: byDefaults})
	}
	return k.stoppedService()
}

// localEtcd returns the ways to an etcd on this machine. Scripts rely on the defaults of "proxy start", so those come
// before the files. But if the preferred member listens at a default port, its file comes first: any other etcd at
// that port has only taken the member's place.
func (k *facts) localEtcd() (c choice) {
	files := slices.SortedStableFunc(slices.Values(k.files), func(a, b *etcdFile) int { return cmp.Compare(a.order(), b.order()) })
	before := 0 // the number of files that come before the defaults
	for i, file := range files {
		c.candidates = append(c.candidates, candidate{reason: byPlatform, file: file, needsMember: file.IsEmpty()})
		if file.hasDefaultPort && before == i {
			before++
		}
	}
	c.candidates = slices.Insert(c.candidates, before, candidate{reason: byDefaults})

	if !slices.ContainsFunc(files, k.rulesOutDefaultPort) {
		c.candidates = append(c.candidates, candidate{reason: byDefaultPort})
	}
	return c
}

// rulesOutDefaultPort reports whether a file is a reason not to fall back to whatever listens at etcd's default client port.
func (k *facts) rulesOutDefaultPort(file *etcdFile) bool {
	if file.NamesCluster() { // the port may lead to another cluster than the file
		return true
	}
	// A client's file, or one that this user can't read, may have the TLS files for that port. So the port is only tried
	// if the operator has brought some.
	return !file.isMember && !k.hasTLSFiles()
}

// order puts members' files before clients' files, and clients' files before files that can't be read.
func (file *etcdFile) order() int {
	switch {
	case file.isMember:
		return 0
	case file.Err == nil:
		return 1
	}
	return 2
}

func (c choice) withNote(note prose.Text) choice {
	for i := range c.candidates {
		c.candidates[i].note = note
	}
	return c
}

// noteOf returns an error and its hint as one line, or "" for nil.
func noteOf(err error) prose.Text {
	if err == nil {
		return ""
	}
	return prose.F("%s; %s", prose.OfError(err), console.Hint(err))
}
