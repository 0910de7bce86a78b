package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"runtime"
	"strconv"
	"time"

	"etcdops/discover/member"
)

// An agent announces its registration on an abstract unix socket, which needs no writable directory: unix(7).
// So ordinary users learn the client URLs of a service. The agent reads nothing from this socket.

const (
	announcementLimit = 64 << 10               // bytes
	acceptPause       = 100 * time.Millisecond // after an error, such as too many open files
)

func announcementAddress(pid int) string { return "@etcdops/" + strconv.Itoa(pid) }

// announce sends a registration to everybody who connects, until stop is called.
func announce(r Registration, clusterID func() member.ClusterID) (stop func(), err error) {
	if runtime.GOOS != "linux" {
		return nil, errors.ErrUnsupported
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: announcementAddress(r.PID)})
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			switch conn, err := l.Accept(); {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(acceptPause)
			default:
				r.ClusterID = clusterID()
				_ = json.NewEncoder(conn).Encode(r) // it fits into the socket's buffer
				_ = conn.Close()
			}
		}
	}()
	return func() { _ = l.Close() }, nil
}

// ReadAnnouncement sets what the agent has registered, and reports whether it has sent that.
func (r *Registration) ReadAnnouncement(ctx context.Context) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", announcementAddress(r.PID))
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(quick))
	var announced Registration
	if uid, err := peerUID(conn); err != nil || uid != r.UID { // every user can listen at any such address
		return false
	} else if json.NewDecoder(io.LimitReader(conn, announcementLimit)).Decode(&announced) != nil {
		return false
	}
	r.DataDir, r.ListenClientURLs, r.Started = announced.DataDir, announced.ListenClientURLs, announced.Started
	r.ReadOnly, r.ClusterID = announced.ReadOnly, announced.ClusterID
	return true
}
