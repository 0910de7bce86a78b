package agent

import (
	"cmp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/proxy/admin"
)

const tlsCheckInterval = 5 * time.Second

// tlsFiles are the loaded TLS files. A reload replaces both values.
type tlsFiles struct {
	mu    sync.Mutex // held while they are loaded
	now   atomic.Pointer[config.TLS]
	loads atomic.Pointer[[]admin.TLSLoad]
}

// loadTLS loads all files, which a proxy needs in order to start.
func (a *agent) loadTLS() error {
	if _, failed := a.reloadTLS(); len(failed) > 0 {
		return failed[0].err
	}
	a.conf.LogClientCerts(a.tls.now.Load(), a.logger)
	return nil
}

// watchTLS reloads the files when they change, and on SIGHUP, until the process stops.
func (a *agent) watchTLS() {
	ticker := time.NewTicker(tlsCheckInterval)
	defer ticker.Stop()
	for checksum := a.tls.now.Load().Checksum(a.conf); ; {
		isAsked := false
		select {
		case <-a.ctx.Done():
			return
		case <-a.hangups:
			isAsked = true
		case <-ticker.C:
		}
		now := a.tls.now.Load().Checksum(a.conf)
		if !isAsked && now == checksum {
			continue
		}
		checksum = now // if a file is incomplete, it will change again
		loaded, failed := a.reloadTLS()
		for _, f := range failed {
			a.logger.Error("TLS files not reloaded, keeping the old ones", "use", f.use, "error", f.err, "hint", console.Hint(f.err))
		}
		if len(loaded) > 0 {
			a.logger.Info("TLS files reloaded", "use", strings.Join(loaded, ","))
		}
	}
}

type tlsFailure struct {
	use string
	err error
}

// reloadTLS loads the files for each use of TLS, and passes them on. If a file is invalid, that use keeps
// its old configuration.
func (a *agent) reloadTLS() (loaded []string, failed []tlsFailure) {
	a.tls.mu.Lock()
	defer a.tls.mu.Unlock()
	files, loads := *cmp.Or(a.tls.now.Load(), &config.TLS{}), make([]admin.TLSLoad, len(config.TLSUses))
	if last := a.tls.loads.Load(); last != nil {
		copy(loads, *last)
	}
	for i, use := range config.TLSUses {
		if err := files.Load(use, a.conf, a.logger); err != nil {
			failed, loads[i] = append(failed, tlsFailure{use, err}), admin.TLSLoad{Use: use, At: loads[i].At, Error: err.Error()}
		} else {
			loaded, loads[i] = append(loaded, use), admin.TLSLoad{Use: use, At: time.Now()}
		}
	}
	a.tls.now.Store(&files)
	a.tls.loads.Store(&loads)
	if s := a.server.Load(); s != nil {
		s.SetTLS(files.Listener, files.Members)
	}
	if f := a.promoter.Follower; f != nil {
		f.SetTLS(files.Peers, files.Members, files.Discovery)
	}
	return loaded, failed
}
