package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"reflect"
	"slices"
	"strings"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

const tlsCheckInterval = 5 * time.Second

// tlsFiles are the loaded TLS files. A reload replaces the whole value.
type tlsFiles struct {
	config.TLS
	loads    map[string]admin.TLSLoad       // the result of the last load, for each use of TLS
	inUse    map[string][]userfile.TLSFiles // the files in effect, for each use of TLS
	checksum [sha256.Size]byte              // the files' checksum from before the load, so that no change is missed
}

// loadTLS loads all TLS files, which a proxy needs in order to start. But an expired peer certificate must not keep a
// member from leaving: its proxy then serves with the member list that it has.
func (a *agent) loadTLS() (err error) {
	a.reloadTLS(func(use string, failure error) {
		if use == config.Peers && userfile.IsOutOfDate(failure) && a.promoter.Phase().IsMember() {
			a.logger.Warn("the member list can't be refreshed with this certificate", "error", failure, "hint", console.Hint(failure))
		} else {
			err = cmp.Or(err, failure)
		}
	})
	if err == nil {
		a.conf.LogClientCerts(&a.tls.Load().TLS, a.logger)
	}
	return err
}

// watchTLS reloads the files when they change, and on SIGHUP, until ctx is done. It also logs what a
// member's etcd makes of its files.
func (a *agent) watchTLS(ctx context.Context) {
	ticker := time.NewTicker(tlsCheckInterval)
	defer ticker.Stop()
	var logged promote.EtcdTLS
	for {
		isAsked := false
		select {
		case <-ctx.Done():
			return
		case <-a.hangups:
			isAsked = true
		case <-ticker.C:
		}

		if files := a.tls.Load(); isAsked || files.Checksum(a.conf) != files.checksum { // an incomplete file will change again
			loaded := a.reloadTLS(a.logFailedReload)
			if len(loaded) > 0 {
				a.logger.Info("TLS files reloaded", "use", strings.Join(loaded, ","))
			}
		}

		now := a.promoter.EtcdTLS()
		now.Clients, now.Peers = nil, nil // a renewal needs no line
		if isAsked || !reflect.DeepEqual(now, logged) {
			a.logEtcdTLS(now)
		}
		logged = now
	}
}

// logEtcdTLS logs the faults in a member's TLS files, and whether a restart is due.
func (a *agent) logEtcdTLS(now promote.EtcdTLS) {
	if problem := now.RefusesClients; problem != nil {
		a.logger.Error("clients can't connect with TLS", "error", problem.Message, "hint", problem.Hint)
	}
	for _, problem := range slices.Concat(now.UnusableCAs, now.Warnings) {
		a.logger.Warn("a TLS file of the member has a fault", "error", problem.Message, "hint", problem.Hint)
	}
	if len(now.ChangedCAs) > 0 {
		a.logger.Warn("a restart is due: etcd only loads CAs when it starts", "files", strings.Join(now.ChangedCAs, ","), "hint", prose.Text("see `etcdops help restart`"))
	}
}

// logFailedReload logs why the files for one use can't be loaded. Unlike the proxy, a member's etcd keeps no old certificate.
func (a *agent) logFailedReload(use string, err error) {
	attrs := []any{"use", use, "error", err, "hint", console.Hint(err)}
	if a.promoter.Phase().IsMember() && (use == config.Listener || use == config.Peers) {
		a.logger.Error("TLS files not reloaded; etcd keeps its old CAs, but not its old certificate", attrs...)
	} else {
		a.logger.Error("TLS files not reloaded, keeping the old ones", attrs...)
	}
}

// reloadTLS loads the files for each use of TLS, and passes them on. If a file is invalid, that use keeps
// its old configuration.
func (a *agent) reloadTLS(failed func(use string, err error)) (loaded []string) {
	a.loading.Lock()
	defer a.loading.Unlock()

	old := cmp.Or(a.tls.Load(), &tlsFiles{})
	files := &tlsFiles{old.TLS, map[string]admin.TLSLoad{}, map[string][]userfile.TLSFiles{}, old.Checksum(a.conf)}
	for _, use := range config.TLSUses {
		if err := files.Load(a.ctx, use, a.conf, a.logger); err != nil {
			files.loads[use] = admin.TLSLoad{Use: use, At: old.loads[use].At, Error: err.Error()}
			files.inUse[use] = old.inUse[use]
			failed(use, err)
		} else {
			files.loads[use], loaded = admin.TLSLoad{Use: use, At: time.Now()}, append(loaded, use)
			files.inUse[use] = []userfile.TLSFiles{files.InUse(use, a.conf)}
		}
	}

	a.tls.Store(files)
	if s := a.server.Load(); s != nil {
		s.SetTLS(files.Listener, files.Members)
	}
	if a.follower != nil {
		a.follower.SetTLS(files.Peers, files.Members, files.Discovery)
	}
	return loaded
}
