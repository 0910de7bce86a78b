package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/etcd"
)

const learnerTimeout = 2 * time.Second // the time limit for a request to the learner

// Learner is the new member. Requests to it need no login.
type Learner struct {
	ID      member.MemberID
	Process *etcd.Process
	GRPCURL string
	HTTPURL string
	Dialer  remote.Dialer // the dialer for both URLs
	DataDir string
	WALDir  string // "" = inside DataDir
}

// Read returns nil if the member has just completed a linearizable read, so it can serve requests. The member list
// may already show it as started seven seconds before that. etcd checks permissions after the read.
//
// Don't use /health: with --enable-v2, it adds an entry to the log at which etcd 3.6 panics (etcd-io/etcd#20809).
func (l *Learner) Read(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, learnerTimeout)
	defer cancel()
	client, err := l.Dialer.Connect(ctx, l.GRPCURL)
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := client.Get(ctx, "health", clientv3.WithCountOnly()); !remote.IsDenied(err) {
		return err
	}
	return nil
}

// appliedMetric matches the index of the last applied entry. The metric's name is misleading
// (server/etcdserver/metrics.go).
var appliedMetric = regexp.MustCompile(`(?m)^etcd_server_proposals_applied_total (\S+)$`)

func (l *Learner) applied(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, learnerTimeout)
	defer cancel()
	metrics, err := l.Get(ctx, "/metrics", "")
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

// Get sends an HTTP request to the new member.
func (l *Learner) Get(ctx context.Context, path, query string) (remote.Response, error) {
	dialer := l.Dialer
	dialer.Query = query
	response, err := dialer.Get(ctx, l.HTTPURL, path)
	if response.Status != 0 {
		l.Process.HasAnswered.Store(true)
	}
	return response, remote.Explain(nil, err)
}

// explainStall returns a *LearnerError if the learner's disk has no room for a database of dbSize bytes, and
// otherwise the symptom. On a full disk, etcd keeps running, and each failed transfer makes the leader report its
// link as down (snapshotSender.send, server/etcdserver/api/rafthttp), which looks like a firewall.
//
// It measures the disk because etcd's log may hide warnings, and doesn't show whether space was freed since.
func (l *Learner) explainStall(dbSize int64, symptom error) error {
	snap := filepath.Join(l.DataDir, etcd.MemberDir, "snap")
	var disk unix.Statfs_t
	if err := unix.Statfs(snap, &disk); err != nil || disk.Blocks == 0 { // some file systems report no size
		return symptom
	}

	// What has already arrived needs no more space.
	room := disk.Bavail*uint64(disk.Bsize) + uint64(l.received().snapshot)
	if db, err := os.Stat(filepath.Join(snap, "db")); err == nil {
		room += uint64(db.Size())
	}
	if room >= uint64(dbSize) {
		return symptom
	}

	message := fmt.Sprintf("the new member can't store the database of %s: the disk of %s only has space for %s",
		humanize.IBytes(uint64(dbSize)), l.DataDir, humanize.IBytes(room))
	return NewLearnerError(message, datadir.Hint(syscall.ENOSPC, l.DataDir)+"; then run this command again")
}

type received struct {
	snapshot int64  // bytes of snapshots that are still being received or haven't been applied yet
	log      int64  // bytes of log files and database
	database uint64 // the database's inode, which changes when a snapshot is applied; 0 = unknown
}

// received measures the size of the learner's files. etcd receives a database as snap/tmp*, renames
// it to INDEX.snap.db, and renames that to db when it is applied (server/etcdserver/api/snap).
// Files that can't be read are ignored, because etcd may have just deleted them.
func (l *Learner) received() received {
	var r received
	wal := cmp.Or(l.WALDir, filepath.Join(l.DataDir, etcd.MemberDir, "wal"))
	for _, dir := range []string{wal, filepath.Join(l.DataDir, etcd.MemberDir, "snap")} {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			info, err := entry.Info()
			if err != nil || !info.Mode().IsRegular() {
				continue
			}
			switch name := entry.Name(); {
			case dir == wal:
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
