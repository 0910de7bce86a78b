package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/etcd"
)

const learnerTimeout = 2 * time.Second // for a request to the learner

// Learner is the new member. Requests to it use a private unix socket without TLS, and don't require
// authentication.
type Learner struct {
	ID      member.MemberID
	Process *etcd.Process
	Socket  string
	Host    string // for the Host header; "" = localhost
	DataDir string
	WALDir  string // "" = inside DataDir
}

// askHealth returns nil if the new member has just completed a linearizable read (checkAPI in
// server/etcdserver/api/etcdhttp/health.go), so it can serve requests. The member list may
// already show it as started seven seconds before that.
func (l *Learner) askHealth(ctx context.Context) error {
	response, err := l.get(ctx, "/health")
	if err != nil {
		return err
	}
	var answer struct{ Health, Reason string }
	if err := json.Unmarshal(response.Body, &answer); err != nil {
		return fmt.Errorf("response with status %d: %w", response.Status, err)
	}
	if answer.Health != "true" {
		return errors.New("not healthy: " + answer.Reason)
	}
	return nil
}

// appliedMetric matches the index of the last applied entry. The metric's name is misleading
// (server/etcdserver/metrics.go).
var appliedMetric = regexp.MustCompile(`(?m)^etcd_server_proposals_applied_total (\S+)$`)

func (l *Learner) applied(ctx context.Context) (uint64, error) {
	metrics, err := l.get(ctx, "/metrics")
	if err != nil {
		return 0, fmt.Errorf("the new member doesn't answer: %w", err)
	}
	found := appliedMetric.FindSubmatch(metrics.Body)
	if found == nil {
		return 0, fmt.Errorf("the new member's metrics don't contain its index (status %d)", metrics.Status)
	}
	index, err := strconv.ParseFloat(string(found[1]), 64)
	return uint64(index), err
}

func (l *Learner) get(ctx context.Context, path string) (remote.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, learnerTimeout)
	defer cancel()
	return l.Get(ctx, path, "")
}

// Get sends an HTTP request to the new member.
func (l *Learner) Get(ctx context.Context, path, query string) (remote.Response, error) {
	socket := url.URL{Scheme: "unix", Path: l.Socket}
	response, err := remote.Dialer{Host: l.Host, Query: query}.Get(ctx, socket.String(), path)
	return response, remote.Explain(nil, err)
}

type received struct {
	snapshot int64  // bytes of snapshots that are still being received or haven't been applied yet
	log      int64  // bytes of log files and database
	database uint64 // its inode, which changes when a snapshot is applied; 0 = unknown
}

// received measures the size of the learner's files. etcd receives a database as snap/tmp*, renames
// it to INDEX.snap.db, and renames that to db when it is applied (server/etcdserver/api/snap).
// Files that can't be read are ignored, because etcd may have just deleted them.
func (l *Learner) received() received {
	var r received
	wal := cmp.Or(l.WALDir, filepath.Join(l.DataDir, etcd.MemberFolder, "wal"))
	for _, folder := range []string{wal, filepath.Join(l.DataDir, etcd.MemberFolder, "snap")} {
		entries, _ := os.ReadDir(folder)
		for _, entry := range entries {
			info, err := entry.Info()
			if err != nil || !info.Mode().IsRegular() {
				continue
			}
			switch name := entry.Name(); {
			case folder == wal:
				r.log += info.Size()
			case name == "db":
				r.log, r.database = r.log+info.Size(), info.Sys().(*syscall.Stat_t).Ino
			case strings.HasPrefix(name, "tmp"), strings.HasSuffix(name, ".snap.db"):
				r.snapshot += info.Size()
			}
		}
	}
	return r
}
