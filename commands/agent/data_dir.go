package agent

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// openDataDir finds out whether this machine is a proxy or a member, or in between, and loads the TLS
// files. It creates no files, except those of --auto-tls.
func (a *agent) openDataDir() error {
	hasForeignMember, err := a.readDataDir()
	if err != nil {
		return err
	}

	p := a.promoter
	if err := a.loadTLS(); err != nil && !p.Phase().IsMember() {
		return err
	} else if err != nil { // etcd must run even if a file that only the proxy needs is missing
		a.logger.Warn("TLS files not loaded, etcdops might be unable to reach the other members", "error", err)
	}

	switch {
	case hasForeignMember && a.conf.DiscardData:
		return a.discardForeignMember()
	case hasForeignMember:
		return a.refuseForeignMember()
	case p.Phase().IsMember() && a.conf.DiscardData:
		return a.discardOwnMember()
	}
	return nil
}

// readDataDir passes the settings to the Promoter, and lets it read its journal. hasForeignMember reports whether the directory
// has the data of a foreign member: one that etcdops didn't promote. The agent can't start while that data exists.
func (a *agent) readDataDir() (hasForeignMember bool, err error) {
	if err := a.conf.CheckDataDir(); err != nil {
		return false, err
	}

	p := a.promoter
	if p.DataDir, err = filepath.Abs(a.conf.DataDir); err != nil {
		return false, err
	}
	if p.Settings, err = a.conf.EtcdSettings(); err != nil {
		return false, err
	}
	if ca := cmp.Or(a.conf.CACertFile, a.conf.TrustedCAFile, a.conf.PeerTrustedCAFile); ca != "" {
		p.CAFile, _ = filepath.Abs(ca) // Abs has just worked for the data directory
	}
	p.TLS, p.Access = a.conf.TLSSettings(), a.conf.Access
	for _, u := range a.conf.ClientURLs() {
		p.ClientURLs = append(p.ClientURLs, u.String())
	}

	// If the journal can't be read, the phase is that of a proxy. Starting as one is only safe without a member's data.
	journalErr := p.Open()
	if p.Phase() == promote.PhaseProxy {
		hasForeignMember, err = etcd.HasLog(a.conf.DataDir, a.conf.WALDir)
	}
	switch {
	case err != nil:
		return false, console.Fail(console.ExitRefused, fmt.Errorf("look for a member's data: %w", err), datadir.Hint(err, a.conf.DataDir))
	case journalErr != nil && hasForeignMember:
		return false, console.Fail(console.ExitRefused, journalErr, cmp.Or(datadir.Hint(journalErr, a.conf.DataDir), "restore that file, which shows whether this machine is a member"))
	case journalErr != nil:
		a.logger.Error("the journal of a promotion can't be read: starting as a proxy", "error", journalErr)
	}

	if outside := p.InTheWay(); outside != nil { // 0.1.0 has started this member's etcd outside the agent
		return false, console.Fail(console.ExitRefused, outside, outside.TakeOverHint())
	}
	return hasForeignMember, nil
}

// askIfRemoved asks the cluster about the member whose data is in the directory. It returns that member's ID if it was
// removed, and otherwise 0.
func (a *agent) askIfRemoved() (removed member.MemberID, _ error) {
	sources := a.conf.Discovery(&a.tls.Load().TLS, a.logger)
	sources.DataDir, sources.BootstrapWait = "", -1
	return promote.RemovedMember(a.ctx, a.conf.DataDir, a.promoter.WALDir(), discover.NewFollower(sources))
}

// refuseForeignMember returns the error for the data of a foreign member, without --discard-data. It changes nothing.
func (a *agent) refuseForeignMember() error {
	if removed, _ := a.askIfRemoved(); removed != 0 {
		return console.Fail(console.ExitRefused, fmt.Errorf("member %s was removed from the cluster, but its data is still in %s", removed, cmp.Or(a.promoter.WALDir(), a.conf.DataDir)), discardHint)
	}
	return a.foreignMemberFailure()
}

func (a *agent) foreignMemberFailure() error {
	return console.Fail(console.ExitRefused, errors.New("an etcd member that etcdops didn't promote has its data in "+cmp.Or(a.conf.WALDir, a.conf.DataDir)),
		"start etcd with that data directory, or use another --data-dir for the proxy; if the member was removed from the cluster, add --discard-data to delete its data; after a restore, see docs/restore.md")
}

// discardForeignMember deletes the data of a foreign member that was removed. Otherwise, it returns an error.
func (a *agent) discardForeignMember() error {
	switch removed, err := a.askIfRemoved(); {
	case removed != 0, a.removal == confirmed:
		return a.deleteMemberData()
	case err != nil:
		return console.Fail(console.ExitRefused, fmt.Errorf("can't find out whether the member in %s was removed from the cluster: %w", a.conf.DataDir, err), a.unconfirmedHint())
	}
	return a.foreignMemberFailure()
}

// discardOwnMember deletes the data of the promoted member if that was removed. Otherwise, the member starts as usual.
func (a *agent) discardOwnMember() error {
	removed, err := a.askIfRemoved()
	other, isOtherCluster := errors.AsType[*member.WrongClusterError](err) // as after a restore without this machine
	switch {
	case isOtherCluster && other.Seen == a.conf.Sources.ClusterID: // the operator has chosen that cluster with --cluster-id
		return a.keepOldData()
	case removed != 0, a.removal == confirmed:
		return a.deleteMemberData()
	case err == nil:
		a.logger.Info("--discard-data has no effect: the member hasn't been removed")
		return nil
	}

	hint := a.unconfirmedHint()
	if isOtherCluster {
		hint = prose.F("if the cluster was restored without this machine, also add --cluster-id %s, and the service then keeps the old data", other.Seen.String())
	}
	a.removal = unconfirmed
	a.logger.Warn("--discard-data has no effect: it is unknown whether the member was removed", "error", err, "hint", hint)
	return nil
}

// unconfirmedHint is for a removal that the cluster can't confirm.
func (a *agent) unconfirmedHint() prose.Text {
	dir := a.conf.DataDir
	return prose.F("check that --initial-cluster contains current members; if auth is enabled and you are sure, run: `%s`", console.Quote("mv", dir, dir+".old"))
}

// deleteMemberData deletes the data of a member whose removal is confirmed.
func (a *agent) deleteMemberData() error {
	id, err := a.promoter.SetMemberAside()
	if err == nil {
		_, err = promote.Discard(a.conf.DataDir)
	}
	if err != nil {
		return fmt.Errorf("discard the data of the removed member: %w", err)
	}
	a.logger.Info("deleted the data of a removed member", "member_id", id)
	return nil
}

// keepOldData demotes a member whose cluster was restored without it, and keeps its data. Nobody has confirmed
// that the data is no longer needed, or that the member has stopped.
func (a *agent) keepOldData() error {
	lock, err := datadir.Lock(a.conf.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close()

	a.logger.Info("keeping the data of a member of another cluster", "member_id", a.promoter.State().MemberID,
		"hint", prose.Text("to delete it: `etcdops proxy demote --discard-data`"))
	return a.promoter.LeaveBehind()
}

// removal is what is known about a member's removal if the cluster can't be asked, for example because auth is enabled.
// The member's etcd finds out when it starts.
type removal int

const (
	notAsked removal = iota
	unconfirmed
	confirmed // etcd has exited because the member was removed
)

const discardHint prose.Text = "to run a proxy here, move the data directory and any --wal-dir aside; or, to delete the data of all members that have left, add --discard-data"
