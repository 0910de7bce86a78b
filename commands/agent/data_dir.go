package agent

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// openDataDir finds out whether this machine is a proxy or a member, or in between, and loads the TLS
// files. It creates no files, except those of --auto-tls.
func (a *agent) openDataDir() (err error) {
	if err := a.conf.CheckDataDir(); err != nil {
		return err
	}
	p := a.promoter
	if p.DataDir, err = filepath.Abs(a.conf.DataDir); err != nil {
		return err
	}
	if p.Settings, err = a.conf.EtcdSettings(); err != nil {
		return err
	}
	for _, u := range a.conf.ListenClientURLs {
		p.ClientURLs = append(p.ClientURLs, u.String())
	}
	journalErr, hasLog := p.Open(), false
	if p.Phase() == promote.PhaseProxy {
		hasLog, err = etcd.HasLog(a.conf.DataDir, a.conf.WALDir)
	}
	switch {
	case err != nil:
		return console.Fail(console.ExitRefused, fmt.Errorf("look for a member's data: %w", err), "check the permissions of "+a.conf.DataDir)
	case journalErr != nil && hasLog:
		return console.Fail(console.ExitRefused, journalErr, "check the permissions of that file, which shows whether this machine is a member")
	case journalErr != nil:
		a.logger.Error("the journal of a promotion can't be read: starting as a proxy", "error", journalErr)
	}
	if err := a.loadTLS(); err != nil && !p.Phase().IsMember() {
		return err
	} else if err != nil { // etcd must run even if a file that only the proxy needs is missing
		a.logger.Warn("TLS files not loaded, etcdops might be unable to reach the other members", "error", err)
	}
	if hasLog || p.Phase().IsMember() && a.conf.DiscardData {
		return a.discardMember(hasLog)
	}
	return nil
}

// discardMember deletes the data of a member that was removed from the cluster, if --discard-data is set.
// isForeign means that etcdops didn't promote this member, so the agent can't start while the data exists.
func (a *agent) discardMember(isForeign bool) error {
	dir, walDir := a.conf.DataDir, a.conf.WALDir
	sources := a.conf.Discovery(&a.tls.Load().TLS, a.logger)
	sources.DataDir, sources.BootstrapWait = "", -1
	id, err := promote.RemovedMember(a.ctx, dir, walDir, discover.NewFollower(sources))
	switch {
	case id == 0 && !isForeign:
		return nil
	case err != nil && a.conf.DiscardData:
		return console.Fail(console.ExitRefused, fmt.Errorf("can't find out whether the member in %s was removed from the cluster: %w", dir, err),
			"check that --initial-cluster contains current members")
	case id == 0:
		return console.Fail(console.ExitRefused, errors.New("an etcd member that etcdops didn't promote has its data in "+cmp.Or(walDir, dir)),
			"start etcd with that data directory, or use another --data-dir for the proxy; if the member was removed from the cluster, add --discard-data")
	case !a.conf.DiscardData:
		return console.Fail(console.ExitRefused, fmt.Errorf("member %s was removed from the cluster, but its data is still in %s", id, dir), discardHint)
	}
	if err := a.promoter.DiscardMember(walDir, id); err != nil {
		return fmt.Errorf("discard the data of member %s: %w", id, err)
	}
	a.logger.Info("deleted the data of a removed member", "member_id", id)
	return nil
}

const discardHint = "to delete this data and run a proxy here, add --discard-data"
