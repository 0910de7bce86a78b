package ask

import (
	"errors"
	"net"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote"
)

// failure adds an exit code and a hint to the error of a search.
func (c *Cluster) failure(r *discover.Resolution, sources discover.Config, err error) error {
	if errors.Is(r.Explained(), rpctypes.ErrAuthFailed) {
		return loginFailure(err, sources.Members.Login)
	}

	// etcd accepts connections, but serves no clients before it has had a quorum. Wrong peer URLs can look the same.
	if slices.ContainsFunc(r.Errors(), isSilence) && !errors.Is(r.Explained(), discover.ErrPeerScheme) && !errors.Is(r.Explained(), discover.ErrOtherAddress) {
		hint := waitsForQuorum
		hasSpecificHint := c.askedMember(r) != nil || control.KnownCause(r, err) != ""
		if hasSpecificHint {
			hint = c.noClusterHint(r, err, "") + "; " + hint
		}
		return console.FailWithAction(console.ExitNoCluster, err, string(health.Recover), hint)
	}

	files := c.memberFiles()
	hasTLSError := slices.ContainsFunc(r.Errors(), func(err error) bool { return remote.TLSCause(err) != "" })
	if hasTLSError && sources.Members.Settings.Files() == (remote.TLSFiles{}) && c.File == nil && len(files) > 0 && !files[0].IsStock() {
		return console.Fail(console.ExitNoCluster, err, prose.F("to use the certificates of this machine's etcd, add: %s", files[0].Flag()))
	}

	hint := prose.Text("name the cluster with --initial-cluster, --endpoints or --config-file")
	if sources.NamesCluster() {
		hint = c.variableHint(sources) + "to see each step, run `etcdops proxy discover` with the same settings"
	}
	hint = c.noClusterHint(r, err, hint)
	if c.Conf.WhereName("cacert") == "ETCDCTL_CACERT" && !c.IsFromVariable { // the operator may not know of it
		hint = "ETCDCTL_CACERT is set, so an endpoint without http:// gets TLS; " + hint
	}
	return console.Fail(console.ExitNoCluster, err, hint)
}

// variableHint begins a hint with the variable that has named the cluster, because the operator may not know of it.
func (c *Cluster) variableHint(sources discover.Config) prose.Text {
	i := slices.IndexFunc(discover.SourceFlags, func(name string) bool { return sources.Origins[name].SetBy == discover.SetByVariable })
	if i < 0 || !c.IsFromVariable {
		return ""
	}
	return prose.F("correct %s, or unset it; ", c.Conf.WhereName(discover.SourceFlags[i]))
}

const waitsForQuorum = "if etcd was just started there, it waits for a quorum: " + promote.NoQuorumHint

// isSilence reports whether a server has accepted a connection, and then not answered.
func isSilence(err error) bool {
	isLate := errors.Is(err, remote.ErrNoResponse) || errors.Is(err, remote.ErrNoHandshake)
	return isLate && !errors.As(err, new(*net.DNSError))
}

// askedMember returns the file of this machine's member if the search was for that member, or has asked at its
// address. Otherwise, it returns nil.
func (c *Cluster) askedMember(r *discover.Resolution) *platform.Etcd {
	for _, file := range c.memberFiles() {
		// The default URLs fit any etcd, so they don't show that this member was meant. An empty file has only those.
		mayMatchByChance := c.IsDefault || file.IsEmpty()
		isAsked := func(a discover.PeerAnswer) bool { return file.IsAt([]string{a.URL}) }
		if file == c.File || (!mayMatchByChance && slices.ContainsFunc(r.Peers, isAsked)) {
			return file
		}
	}
	return nil
}

// noClusterHint returns a better hint if the search has seen the cause, or if the command was probably meant for the
// service, or for this machine's etcd.
func (c *Cluster) noClusterHint(r *discover.Resolution, err error, hint prose.Text) prose.Text {
	const forService = "the service isn't running: see `journalctl -u etcdops -n 200`; to ask its cluster without it, add: --config /etc/etcdops/proxy.yaml"
	file := c.askedMember(r)
	switch known := control.KnownCause(r, err); {
	case c.isAtClientURL:
		return "no known file has the settings of that member: add --config-file FILE, or --endpoints with --cacert, --cert and --key"
	case known != "" && file != nil && file.LostAddress() != "": // that also makes the others refuse its certificate
		return file.LostAddress() + "; also, " + known
	case known != "" && file != nil && file.Platform.ManagesMembers() && slices.ContainsFunc(r.Errors(), remote.HasBadCertificate):
		return known + "; to renew them: " + file.Platform.Renew
	case known != "":
		return known
	case c.IsDefault && c.File == nil && c.HasService():
		return forService
	case file == nil:
		return hint
	}

	hint = "read etcd's log"
	if cause := file.WhyNoStart(); cause != "" {
		hint = cause + ", and start etcd; if it still exits, read its log"
	}
	if p := file.Platform; p != nil {
		hint += prose.F(": `%s`", p.Log)
		if p.LogNote != "" {
			hint += " (" + p.LogNote + ")"
		}
	}
	hint += "; if its data is gone or damaged, it must join again or be restored: see `etcdops help lost-data`"
	if file == c.File && !file.NamesOthers() {
		hint += prose.F("; the file names no other member: to ask one, add --endpoints URL %s", c.File.Flag())
	}

	// The command has found this file by itself, so the operator may have meant the stopped service instead. That doesn't
	// help if the service has found its port taken, because it can't start then.
	mayMeanService := file == c.File && !file.IsNamed() && c.HasService()
	if mayMeanService && !c.ServiceFoundPortTaken() {
		hint += "; also, " + forService
	}
	return hint
}
