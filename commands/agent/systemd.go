package agent

import "github.com/coreos/go-systemd/v22/daemon"

// notify tells the service manager about the proxy (sd_notify(3)). A member's etcd does that itself.
func (a *agent) notify(state string) {
	if a.server.Load() != nil {
		_, _ = daemon.SdNotify(false, state)
	}
}
