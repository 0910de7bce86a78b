package agent

import (
	"cmp"
	"context"
	"strings"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/userfile"
	"etcdops/proxy/admin"
)

const tlsCheckInterval = 5 * time.Second

// tlsFiles are the loaded TLS files. A reload replaces the whole value.
type tlsFiles struct {
	config.TLS
	loads map[string]admin.TLSLoad // by use
}

// loadTLS loads all files, which a proxy needs in order to start. But an expired peer certificate must not
// keep a member from leaving: its proxy then serves with the member list that it has.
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

// watchTLS reloads the files when they change, and on SIGHUP, until ctx is done.
func (a *agent) watchTLS(ctx context.Context) {
	ticker := time.NewTicker(tlsCheckInterval)
	defer ticker.Stop()
	for checksum := a.tls.Load().Checksum(a.conf); ; {
		isAsked := false
		select {
		case <-ctx.Done():
			return
		case <-a.hangups:
			isAsked = true
		case <-ticker.C:
		}
		now := a.tls.Load().Checksum(a.conf)
		if !isAsked && now == checksum {
			continue
		}
		checksum = now // if a file is incomplete, it will change again
		loaded := a.reloadTLS(func(use string, err error) {
			a.logger.Error("TLS files not reloaded, keeping the old ones", "use", use, "error", err, "hint", console.Hint(err))
		})
		if len(loaded) > 0 {
			a.logger.Info("TLS files reloaded", "use", strings.Join(loaded, ","))
		}
	}
}

// reloadTLS loads the files for each use of TLS, and passes them on. If a file is invalid, that use keeps
// its old configuration.
func (a *agent) reloadTLS(failed func(use string, err error)) (loaded []string) {
	a.loading.Lock()
	defer a.loading.Unlock()
	old := cmp.Or(a.tls.Load(), &tlsFiles{})
	files := &tlsFiles{old.TLS, map[string]admin.TLSLoad{}}
	for _, use := range config.TLSUses {
		if err := files.Load(a.ctx, use, a.conf, a.logger); err != nil {
			files.loads[use] = admin.TLSLoad{Use: use, At: old.loads[use].At, Error: err.Error()}
			failed(use, err)
		} else {
			files.loads[use], loaded = admin.TLSLoad{Use: use, At: time.Now()}, append(loaded, use)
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
