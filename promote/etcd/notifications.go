package etcd

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/discover/datadir"
)

const notificationLimit = 4096 // bytes

// relayNotifications forwards a child's sd_notify(3) messages to the service manager until the returned
// function is called. The service manager only accepts messages from the main process, which is this
// one.
func relayNotifications(cmd *exec.Cmd) (end func(), err error) {
	if manager := os.Getenv("NOTIFY_SOCKET"); manager == "" || !slices.Contains(cmd.Env, "NOTIFY_SOCKET="+manager) {
		return func() {}, nil
	}

	dir, err := datadir.Temp("etcdops-notify-")
	if err != nil {
		return nil, fmt.Errorf("relay notifications: %w", err)
	}
	path := filepath.Join(dir, "notify.sock")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		_ = datadir.DeleteDir(dir)
		return nil, fmt.Errorf("relay notifications: %w", err)
	}
	cmd.Env = append(slices.Clip(cmd.Env), "NOTIFY_SOCKET="+path) // if a name is repeated, the last value is used

	done := make(chan struct{})
	go func() {
		defer close(done)
		message := make([]byte, notificationLimit)
		for {
			size, err := conn.Read(message)
			if err != nil {
				return // the socket was closed
			}
			_, _ = daemon.SdNotify(false, string(message[:size]))
		}
	}()

	return func() {
		_ = conn.Close()
		<-done
		_ = datadir.DeleteDir(dir)
	}, nil
}
