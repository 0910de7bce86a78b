package discover

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"etcdops/discover/choice"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// This file keeps the members' marks, which show whether a member has lost data: see member.Past. They come from the
// proxy's pings and from the checks of commands, so they cost no request.

// rollbackNotice is how long a member.Rollback is reported.
const rollbackNotice = 24 * time.Hour

// CheckMark implements remote.Marks. It only sends requests if the member is suspect, or is needed as a witness.
func (f *Follower) CheckMark(ctx context.Context, conn *grpc.ClientConn, header *pb.ResponseHeader) error {
	before, now := *f.past.Load(), remote.MarkOf(header)
	if now.Member == 0 || member.ClusterID(header.GetClusterId()) != before.ClusterID {
		return nil
	}
	if !before.IsSuspect(now) {
		if before.NeedsWitness(now.Member) && awaitCatchUp(ctx, conn) == nil {
			answer, _, err := remote.WatchNothing(ctx, conn)
			asked := member.Member{ID: now.Member, ClusterID: before.ClusterID, Name: f.nameOf(now.Member, nil)}
			if err := cmp.Or(err, remote.CheckMember(answer.GetHeader(), asked)); err != nil {
				return err
			}
			now = remote.MarkOf(answer.GetHeader())
			now.IsWitness = true
		}
		f.changePast(before.ClusterID, func(p member.Past) member.Past {
			now.IsFork = p.MarkOf(now.Member).IsFork // another check may have just set that
			return p.With(now)
		})
		return nil
	}

	list, err := f.listAt(ctx, conn, now.Member)
	if err == nil && before.HasGoneBack(now) {
		err = awaitCatchUp(ctx, conn)
	}
	if err != nil {
		return err
	}

	// Only an answer that is newer than the marks can contradict them. The first one may have been overtaken.
	answer, _, err := remote.WatchNothing(ctx, conn)
	if err != nil {
		return err
	}
	return f.judgeSuspect(before, remote.MarkOf(answer.GetHeader()), list)
}

// IsFork implements remote.Marks.
func (f *Follower) IsFork(id member.MemberID) bool { return f.past.Load().MarkOf(id).IsFork }

// listAt returns the list of the member at a connection. The list is empty if auth hides it, and the peer port doesn't show it.
func (f *Follower) listAt(ctx context.Context, conn *grpc.ClientConn, id member.MemberID) ([]member.Member, error) {
	answer, err := pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	if !remote.IsAboutLogin(err) {
		return member.FromEtcd(0, answer.GetMembers()), err
	}

	last := f.last.Load()
	peerURLs := member.ByID(f.knownMembers(), id).PeerURLs
	if last.Access.IsClient || len(peerURLs) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, headStart+2*time.Duration(last.Took)) // that port may be closed to us
	defer cancel()
	return asker{config: f.Sources()}.askOne(ctx, choice.Target{URL: peerURLs[0], Access: last.Access}).Members, nil
}

// awaitCatchUp returns when a member has applied all that its cluster has committed. A member that the cluster has just
// taken back is behind its mark until then.
func awaitCatchUp(ctx context.Context, conn *grpc.ClientConn) error {
	_, err := pb.NewKVClient(conn).Range(clientv3.WithRequireLeader(ctx), &pb.RangeRequest{Key: []byte("health"), CountOnly: true})
	if remote.IsAboutLogin(err) { // etcd checks the permission last (Range in server/etcdserver/v3_server.go)
		return nil
	}
	return err
}

// judgeSuspect records a suspect member's answer, and returns an error if it is a fork. before is from before the request.
// The present marks must agree, because accept-cluster or another member's answer may have replaced them meanwhile.
func (f *Follower) judgeSuspect(before member.Past, now member.Mark, list []member.Member) error {
	var rollback *member.Rollback
	f.changePast(before.ClusterID, func(p member.Past) member.Past {
		now.IsFork = before.IsSuspect(now) && p.IsFork(now, list)

		// The whole cluster has gone back. It is served, because no other data is left that a refusal could protect.
		if !now.IsFork && before.HasGoneBack(now) && p.HasGoneBack(now) {
			// A saved mark has at least half of the revision. Beyond that, a restore has raised it, and watches get an error.
			if from := p.MarkOf(now.Member).Revision; now.Revision < 2*from {
				rollback = &member.Rollback{At: time.Now().UTC().Truncate(time.Second), From: from, To: now.Revision}
			}
			p.Marks, p.Rollback = nil, cmp.Or(rollback, p.Rollback)
		}
		return p.With(now)
	})

	if log := f.config.Load().Logger; rollback != nil && log != nil {
		log.Error("the cluster's data went back, so watches may miss changes", "from_revision", rollback.From, "to_revision", rollback.To,
			"hint", prose.Text("restart the programs that watch keys or log in; see `etcdops proxy status`"))
	}
	if now.IsFork {
		return &member.WrongClusterError{Pinned: before.ClusterID, Seen: before.ClusterID, Revision: now.Revision, Fork: f.nameOf(now.Member, list)}
	}
	return nil
}

// nameOf returns a member's name in this list or a known one, or else its ID.
func (f *Follower) nameOf(id member.MemberID, list []member.Member) string {
	return cmp.Or(member.ByID(append(list, f.knownMembers()...), id).Name, "member "+id.String())
}

// knownMembers returns the members of the last list, and of the earlier ones.
func (f *Follower) knownMembers() []member.Member {
	list := f.Last()
	return slices.Concat(list.Members, slices.Concat(list.Earlier...))
}

// changePast replaces the Past, unless the proxy follows another cluster by now.
func (f *Follower) changePast(cluster member.ClusterID, change func(member.Past) member.Past) {
	f.changingPast.Lock()
	defer f.changingPast.Unlock()
	if past := *f.past.Load(); past.ClusterID == cluster {
		f.past.Store(new(change(past)))
	}
}

// keepForks records the forks that a search has found.
func (f *Follower) keepForks(chosen choice.Choice) {
	for _, fork := range chosen.Forks {
		f.changePast(chosen.Pin.ID, func(p member.Past) member.Past { return p.With(fork) })
	}
}

// saveMarks updates the marks in the cluster file after a search has failed. If the file can't be read or written, the
// next good list says so.
func (f *Follower) saveMarks() {
	past := f.past.Load()
	if file, err := readClusterFile(clusterFilePath(f.file.dataDir)); err == nil && len(past.Marks) > 0 && file.ClusterID == past.ClusterID {
		file.Past = past.Rounded()
		_ = f.file.write(file)
	}
}

// Rollback returns the cluster's last rollback. It returns nil if there was none in the last day, or since accept-cluster.
func (f *Follower) Rollback() *member.Rollback {
	if rollback := f.past.Load().Rollback; rollback != nil && time.Since(rollback.At) < rollbackNotice {
		return rollback
	}
	return nil
}
