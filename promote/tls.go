package promote

import (
	"maps"
	"slices"

	"etcdops/discover/prose"
	"etcdops/discover/userfile"
	"etcdops/promote/etcd"
)

// EtcdTLS is the state of an etcd's TLS files. etcd reads its own certificates and its revocation lists for each
// connection, but its CAs only when it starts (ServerConfig in client/pkg/transport/listener.go).
type EtcdTLS struct {
	Clients, Peers []userfile.TLSFiles
	ChangedCAs     []string        // the files from which a restart would give etcd other CAs than it has
	UnusableCAs    []prose.Problem // why etcd couldn't load a CA file of which it gets no copy
	RefusesClients *prose.Problem  // the file because of which etcd fails each new TLS connection of a client, or nil
	Warnings       []prose.Problem // the same for peers, and the other faults in the CAs and the gateway's files
}

// tlsSetup is what an etcd got when it was started.
type tlsSetup struct {
	binary   etcd.Binary
	dataDir  string
	settings map[string]string          // with the paths of the original files
	cas      map[string]userfile.Bundle // by the name of their flag

	forClients, forPeers bool // whether it listens at such URLs with TLS

	gateway gateway // only known for an etcd that this process has started
}

// EtcdTLS returns the state of the last etcd that was started. It reads its files.
func (p *Promoter) EtcdTLS() EtcdTLS {
	child := p.child.Load()
	if child == nil {
		return EtcdTLS{}
	}
	now := child.tls.read()
	if !child.Process.IsRunning() { // it refuses nobody, and needs no restart
		now.RefusesClients, now.ChangedCAs = nil, nil
	}
	return now
}

// StoredTLS is like EtcdTLS, for a member whose etcd another process has started. It knows that etcd's CAs from their copies.
func (p *Promoter) StoredTLS() EtcdTLS { return p.tlsSetup().read() }

// tlsSetup returns what an etcd gets with the current plan and copies of the CAs.
func (p *Promoter) tlsSetup() tlsSetup {
	plan := &p.journal.Plan
	s := tlsSetup{
		binary: plan.Binary, dataDir: p.DataDir, settings: p.MemberSettings(plan), cas: map[string]userfile.Bundle{},
		forClients: slices.ContainsFunc(p.ListenURLs(plan), IsSecure), forPeers: slices.ContainsFunc(plan.ListenPeerURLs, IsSecure),
	}
	for _, flag := range caFlags {
		s.cas[flag] = readCopy(p.journal.dir, flag, s.settings[flag])
		if s.cas[flag].IsEmpty() { // etcd reads the original
			s.cas[flag], _ = userfile.ReadCAs(s.settings[flag])
		}
	}
	return s
}

// originalCAsHint says what etcd needs in a CA file that it reads itself.
const originalCAsHint = "put only certificates into that file, as plain PEM and each on a new line, and let etcd's user read it"

// read reads the files as they are now.
func (s tlsSetup) read() (now EtcdTLS) {
	loaded := map[string]userfile.Bundle{} // by their path, because clients and peers often have the same CA file
	read := func(certFlag, caFlag string) userfile.TLSFiles {
		loaded[s.settings[caFlag]] = s.cas[caFlag]
		return userfile.TLSFiles{Own: userfile.ReadBundle(s.settings[certFlag]), Trusted: s.cas[caFlag]}
	}
	if s.forClients {
		now.Clients = append(now.Clients, read("cert-file", "trusted-ca-file"))
		now.RefusesClients = etcd.ForClients.Check(s.settings, s.binary)
	}
	for _, flag := range []string{"peer-cert-file", "peer-client-cert-file"} {
		if s.forPeers && s.settings[flag] != "" {
			now.Peers = append(now.Peers, read(flag, "peer-trusted-ca-file"))
		}
	}
	if problem := etcd.ForPeers.Check(s.settings, s.binary); problem != nil && s.forPeers {
		if both := etcd.CheckBoth(s.settings, s.binary); both != nil && s.forClients {
			now.RefusesClients = both
		} else { // clients keep working while the links stay open
			now.Warnings = append(now.Warnings, *problem)
		}
	}

	if problem := s.gateway.problem; problem != nil {
		now.Warnings = append(now.Warnings, *problem)
	}

	delete(loaded, "")
	for _, path := range slices.Sorted(maps.Keys(loaded)) {
		if err := userfile.CheckCAsForEtcd(path); err != nil && !CopiesCAs(s.dataDir) {
			now.UnusableCAs = append(now.UnusableCAs, prose.Problem{Message: err.Error(), Hint: originalCAsHint})
		} else {
			now.compareCAs(loaded[path])
		}
	}
	return now
}

// compareCAs reads the file of some loaded CAs again, and records what a restart would make of it.
func (t *EtcdTLS) compareCAs(loaded userfile.Bundle) {
	cas, problem := userfile.ReadCAs(loaded.Path)
	if cas.IsEmpty() {
		problem.Message += ", so etcd keeps the CAs of its last start"
	} else if !cas.Equal(loaded) {
		t.ChangedCAs = append(t.ChangedCAs, loaded.Path)
	}
	if problem != nil {
		t.Warnings = append(t.Warnings, *problem)
	}
}
