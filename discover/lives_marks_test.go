package discover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/life"
)

// This file is the part of TestLives that is about terms and revisions: how the members' change, and what the proxy's
// pings make of them.

const (
	firstTerm  = 2    // of a new or restored cluster
	fewWrites  = 4    // in each step with a quorum
	manyWrites = 2000 // in a life.Work
)

// restoreSnapshot sets the term and the revision of a cluster that is founded or restored.
func (l *fakeLife) restoreSnapshot(step life.Step) {
	l.term, l.hasAccepted = firstTerm, false
	if step.Token == 0 {
		l.revision = member.EmptyRevision
	}
}

// serveApart lets the machines of an old half elect a leader, and take some writes.
func (l *fakeLife) serveApart(machines ...int) {
	var term uint64
	var revision int64
	for _, machine := range machines {
		term, revision = max(term, l.etcd(machine).term), max(revision, l.etcd(machine).revision)
	}
	l.change(func(e *fakeEtcd) {
		e.isReady, e.hasQuorum = true, true
		e.term, e.revision = term+1, revision+fewWrites
	}, machines...)
}

// startWiped starts a founder without its data. Its peer port answers first, and the proxy may refresh meanwhile.
func (l *fakeLife) startWiped(machine int) {
	l.lost, l.kept = l.etcd(machine), l.file()
	alone := []member.Member{entryOf(life.Member{Machine: machine, ID: int(l.lost.id)})}
	for _, list := range [][]member.Member{unstarted(alone, 0), alone} {
		l.change(func(e *fakeEtcd) { *e = fakeEtcd{id: e.id, clusterID: e.clusterID, list: list, isOn: true} }, machine)
		if l.proxy != nil && l.oneIn(3) {
			l.t.Logf("  m%d only answers at its peer port", machine)
			l.refresh()
		}
	}
	l.change(func(e *fakeEtcd) {
		e.isReady, e.hasQuorum = true, true
		e.term, e.revision = firstTerm, member.EmptyRevision
	}, machine)
}

// useWiped restarts a wiped founder, and lets its own clients write. It may restart so often that it passes its old term.
func (l *fakeLife) useWiped(machine int, writes int64) {
	l.change(func(e *fakeEtcd) {
		e.term++
		e.revision += writes
		if l.oneIn(2) {
			e.term += l.lost.term
		}
		l.t.Logf("  m%d has term %d and revision %d, and had %d and %d", machine, e.term, e.revision, l.lost.term, l.lost.revision)
	}, machine)
}

// ping does what the director's pings do: see ping in proxy/director/probe. It returns the machines that may get
// requests, and those that are refused as forks.
func (l *fakeLife) ping() (used, refused []int) {
	list := l.proxy.Last()
	for _, url := range member.ClientURLsOf(slices.Concat(member.Voters(list.Members), list.Fallbacks)) {
		machine := machineAt(url)
		e := l.etcd(machine)
		if !e.isReady || e.clusterID != list.ClusterID || list.Removed.Has(e.id) || list.IsInOtherHalf(url) {
			continue
		}

		switch err := l.proxy.CheckMark(l.t.Context(), l.connTo(machine), e.header()); {
		case err == nil:
			used = append(used, machine)
		case errors.As(err, new(*member.WrongClusterError)):
			l.t.Logf("    refuses m%d", machine)
			refused = append(refused, machine)
		}
	}
	return used, refused
}

// connTo returns the connection to a machine's client port. To save time, it only connects if CheckMark sends a request.
func (l *fakeLife) connTo(machine int) *grpc.ClientConn {
	if l.conns[machine] != nil {
		return l.conns[machine]
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return remote.Dial(ctx, "tcp", address, 0)
	}
	conn, err := grpc.NewClient(fmt.Sprintf("passthrough:///m%d:2379", machine),
		grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { conn.Close() })
	l.conns[machine] = conn
	return conn
}

// checkRefusal fails the test if the proxy uses a wiped founder, or lets it change the list or the bans. A ping or a
// refresh may be the first to meet it.
func (l *fakeLife) checkRefusal(wiped int) {
	if l.oneIn(2) {
		l.refresh()
	}
	for range 2 {
		if l.sendsTo([]int{wiped}) {
			l.t.Fatal("the proxy uses the wiped founder")
		}
		l.refresh()
	}

	saved := l.file()
	lists := [][]member.Member{saved.Members}
	if len(l.config.Endpoints) > 0 {
		lists = append(lists, saved.Earlier...)
	}
	isKept := func(list []member.Member) bool { return member.SameLists(list, l.kept.Members) }
	switch {
	case len(saved.Removed) != len(l.kept.Removed):
		l.t.Fatalf("beside the wiped founder, the proxy bans [%s]", names(saved.Removed))
	case !slices.ContainsFunc(lists, isKept):
		l.t.Fatalf("beside the wiped founder, the proxy has [%s], not [%s]", names(saved.Members), names(l.kept.Members))
	}
}

// checkMarks returns an error if the proxy hasn't yet saved the marks that its duty demands, or reported the rollback.
func (l *fakeLife) checkMarks(step life.Step, duty life.Duty) error {
	saved := l.file()
	for _, machine := range step.Serving() {
		if saved.MarkOf(l.etcd(machine).id).IsFork {
			return fmt.Errorf("the cluster file has the living m%d as a fork", machine)
		}
	}
	for _, machine := range duty.Marks {
		if mark := saved.MarkOf(l.etcd(machine).id); mark.Revision < manyWrites/2 {
			return fmt.Errorf("the saved mark of m%d is %+v", machine, mark)
		}
	}
	if duty.ReportsRollback && !l.hasAccepted && l.proxy.Rollback() == nil {
		return errors.New("the proxy doesn't report that the cluster has gone back")
	}
	if rollback := l.proxy.Rollback(); rollback != nil && (saved.Rollback == nil || !saved.Rollback.At.Equal(rollback.At)) {
		return errors.New("the cluster file lacks the rollback")
	}
	return nil
}

// checkReports fails the test if the proxy reports a rollback or a fork without a reason.
func (l *fakeLife) checkReports(duty life.Duty) {
	if l.proxy == nil {
		return
	}
	if rollback := l.proxy.Rollback(); duty.NoRollback && rollback != nil {
		l.t.Fatalf("the proxy reports a rollback: %+v", *rollback)
	}
	if marks := l.proxy.past.Load().Marks; duty.NoFork && slices.ContainsFunc(marks, isFork) {
		l.t.Fatalf("the proxy reports a fork: %+v", marks)
	}
}

func isFork(m member.Mark) bool { return m.IsFork }
