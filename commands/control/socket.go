package control

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/tailscale/peercred"

	"etcdops/discover/datadir"
)

// Socket returns the path of the control socket in a data directory.
func Socket(dataDir string) string {
	return filepath.Join(dataDir, datadir.StateDir, "control.sock")
}

// Listen opens the control socket of a data directory, for root and this user. The caller must hold the
// directory's lock, because Listen deletes the socket of an earlier process.
func Listen(ctx context.Context, dataDir string, logger *slog.Logger) (net.Listener, error) {
	if err := datadir.Delete(Socket(dataDir)); err != nil {
		return nil, fmt.Errorf("delete the old control socket: %w", err)
	}
	l, err := datadir.ListenSocket(ctx, Socket(dataDir), datadir.Access{Mode: 0o600})
	if err != nil {
		return nil, fmt.Errorf("open the control socket: %w", err)
	}
	return &guardedListener{l, logger}, nil
}

// guardedListener only accepts connections from root and the agent's own user.
type guardedListener struct {
	net.Listener
	logger *slog.Logger
}

// Accept implements net.Listener.
func (g *guardedListener) Accept() (net.Conn, error) {
	for {
		conn, err := g.Listener.Accept()
		if err != nil {
			return nil, err
		}
		uid, err := peerUID(conn)
		if err == nil && (uid == os.Geteuid() || uid == 0) {
			return conn, nil
		}
		g.logger.Debug("control socket: connection refused", "uid", uid, "error", err)
		_ = conn.Close()
	}
}

// peerUID returns the user at the other end of a unix socket.
func peerUID(conn net.Conn) (int, error) {
	creds, err := peercred.Get(conn)
	if err != nil {
		return 0, err
	}
	id, _ := creds.UserID()
	return strconv.Atoi(id)
}
