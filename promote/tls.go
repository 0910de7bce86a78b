package promote

import (
	"crypto/x509"
	"errors"
	"slices"

	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// EtcdTLS is the certificates that an etcd uses. etcd reads its own certificates for each connection, but its
// CAs only when it starts (ServerConfig in client/pkg/transport/listener.go).
type EtcdTLS struct {
	Clients, Peers []userfile.TLSFiles
	ChangedCAs     []string        // the files that now have other CAs than the running etcd has loaded, and that etcd could load
	UnusableCAs    []prose.Problem // why etcd couldn't load a CA file if it started now
}

// EtcdTLS returns the certificates of the last etcd that was started. It reads their files.
func (p *Promoter) EtcdTLS() (now EtcdTLS) {
	child := p.child.Load()
	if child == nil {
		return now
	}

	reread := func(loaded []userfile.TLSFiles) (current []userfile.TLSFiles) {
		for _, files := range loaded {
			current = append(current, userfile.TLSFiles{Own: userfile.ReadBundle(files.Own.Path), Trusted: files.Trusted})
		}
		return current
	}
	now.Clients, now.Peers = reread(child.tls.Clients), reread(child.tls.Peers)
	if child.Process.IsRunning() {
		now.compareCAs()
	}
	return now
}

// compareCAs reads the files of the loaded CAs again, and sets ChangedCAs and UnusableCAs.
func (t *EtcdTLS) compareCAs() {
	isCompared := map[string]bool{"": true}
	for _, files := range slices.Concat(t.Clients, t.Peers) {
		path := files.Trusted.Path
		if isCompared[path] {
			continue
		}
		isCompared[path] = true

		if err := userfile.CheckCAsForEtcd(path); err != nil {
			t.UnusableCAs = append(t.UnusableCAs, caProblem(err))
		} else if !slices.EqualFunc(userfile.ReadBundle(path).Certificates, files.Trusted.Certificates, (*x509.Certificate).Equal) {
			t.ChangedCAs = append(t.ChangedCAs, path)
		}
	}
}

// caProblem adds a hint to the error about a CA file, unless it has one.
func caProblem(err error) prose.Problem {
	if known, ok := errors.AsType[*prose.Problem](err); ok {
		return *known
	}
	return prose.Problem{Message: err.Error(), Hint: "put the CAs into that file, and let etcd's user read it"}
}

// readTLS returns the certificates that an etcd would load if it started now.
func (p *Promoter) readTLS(plan *Plan) (loaded EtcdTLS) {
	settings := p.MemberSettings(plan)
	read := func(certFlag, caFlag string) userfile.TLSFiles {
		return userfile.TLSFiles{Own: userfile.ReadBundle(settings[certFlag]), Trusted: userfile.ReadBundle(settings[caFlag])}
	}
	if slices.ContainsFunc(p.ListenURLs(plan), IsSecure) {
		loaded.Clients = append(loaded.Clients, read("cert-file", "trusted-ca-file"))
	}
	for _, flag := range []string{"peer-cert-file", "peer-client-cert-file"} {
		if settings[flag] != "" && slices.ContainsFunc(plan.ListenPeerURLs, IsSecure) {
			loaded.Peers = append(loaded.Peers, read(flag, "peer-trusted-ca-file"))
		}
	}
	return loaded
}
