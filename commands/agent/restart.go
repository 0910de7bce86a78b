package agent

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"

	"etcdops/promote"
	"etcdops/proxy/admin"
	"etcdops/proxy/ports"
)

// A gRPC client that finds its port closed waits a second, although a restart takes a tenth of that. So
// a proxy that stops puts its TCP sockets into systemd's file descriptor store (sd_notify(3)), and new
// connections wait there for the next process. If the service is stopped, systemd closes the sockets.
//
// The store is empty while an agent runs, so it has no part in a hand-over to etcd. If the next process
// fails before it has emptied the store, ExecStopPost= in scripts/package/etcdops.service does that.
const (
	storedName = "etcdops-port"
	// keepOpen limits each step during which clients wait at an open port: the drain, the start, and the
	// search for the cluster. After that, they are better off with an error and another endpoint.
	keepOpen = time.Second
)

// KeptPorts are the sockets of the proxy that ran before a restart.
type KeptPorts = *ports.Kept

// TakePorts takes the sockets of the previous proxy out of systemd's store. If there are any, it also
// removes the variables about them, which etcd must not inherit. Call it first in the process. Sockets that
// no proxy has used after keepOpen are closed.
func TakePorts() KeptPorts {
	if !slices.Contains(strings.Split(os.Getenv("LISTEN_FDNAMES"), ":"), storedName) {
		return nil
	}
	kept := ports.NewKept(slices.DeleteFunc(activation.Files(true), func(f *os.File) bool { return f.Name() != storedName }))
	if removed, _ := daemon.SdNotify(false, "FDSTOREREMOVE=1\nFDNAME="+storedName); !removed {
		kept.Close() // systemd's copies would keep the ports open after a hand-over
	}
	time.AfterFunc(keepOpen, kept.Close)
	return kept
}

// acceptSoon lets the clients at kept sockets wait until the cluster is found, because their requests
// would fail before that.
func (a *agent) acceptSoon() {
	if accept := a.ports.DelayKept(); accept != nil {
		a.tasks.Go(func() {
			defer accept()
			a.awaitStatus(keepOpen, func(st admin.Status) bool { return st.ListAt != nil })
		})
	}
}

// keepPorts keeps the ports of a plain proxy open while its process stops, if the service has a store.
// Call store after the drain. If the drain takes longer than keepOpen, the ports are closed instead.
func (a *agent) keepPorts() (store func()) {
	room, _ := strconv.Atoi(a.Getenv("FDSTORE"))
	if room <= 0 || a.ctx.Err() == nil || a.promoter.Phase() != promote.PhaseProxy {
		return func() {}
	}
	files := a.ports.Files()
	closeAll := func() {
		for _, file := range files {
			_ = file.Close()
		}
	}
	limit := time.AfterFunc(keepOpen, closeAll)
	return func() {
		if !limit.Stop() {
			return
		}
		defer closeAll()
		for _, file := range files[:min(len(files), room)] {
			if err := storeSocket(a.kill, file); err != nil {
				a.logger.Debug("port not kept open", "error", err)
			}
		}
	}
}

// storeSocket sends a socket to systemd's store. Package daemon can't send files.
func storeSocket(ctx context.Context, file *os.File) error {
	c, err := new(net.Dialer).DialContext(ctx, "unixgram", os.Getenv("NOTIFY_SOCKET"))
	if err != nil {
		return err
	}
	defer c.Close()
	manager, err := c.(*net.UnixConn).SyscallConn()
	if err != nil {
		return err
	}
	rights := syscall.UnixRights(int(file.Fd()))
	// WriteMsgUnix refuses a datagram socket that is connected.
	writeErr := manager.Write(func(fd uintptr) bool {
		err = syscall.Sendmsg(int(fd), []byte("FDSTORE=1\nFDNAME="+storedName), rights, nil, 0)
		return !errors.Is(err, syscall.EAGAIN)
	})
	return errors.Join(writeErr, err)
}
