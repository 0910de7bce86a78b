package commands

import (
	"bytes"
	"os"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/connectivity"

	"etcdops/commands/maintenance"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/wait"
)

// A backup's earlier steps leave a connection in the pool. The snapshot only uses it if it still leads to the chosen member.
func TestSnapshotAfterAKeptConnection(t *testing.T) {
	if runsInBackground(t) {
		return
	}
	s := newShell(t)
	s.startOfPair(1)
	stopSecond := s.startOfPair(2)
	s.awaitPair()
	first, second, balancer := s.expand("$CLIENT1"), s.expand("$CLIENT2"), s.expand("$BALANCER")
	direct := maintenance.Direct{Access: remote.Access{Pool: new(remote.Pool)}}
	defer direct.Access.Pool.Close()

	// keep asks who answers at an address, and puts that connection into the pool.
	keep := func(address string) (*remote.Conn, maintenance.Request) {
		dialer, url := direct.Access.Dialer(""), "http://"+address
		client, _, err := dialer.Probe(t.Context(), url)
		s.must(err)
		header, err := remote.Header(t.Context(), client)
		s.must(err)
		kept := &remote.Conn{Client: client, Member: member.MemberID(header.GetMemberId())}
		dialer.Release(url, kept, nil)
		return kept, maintenance.Request{Operation: maintenance.Snapshot, ClusterID: member.ClusterID(header.GetClusterId()), Member: kept.Member, URL: url}
	}
	kill := func(kept *remote.Conn) {
		stopSecond(os.Kill)
		wait.Until(t, "the connection has ended", func() bool { return kept.ActiveConnection().GetState() != connectivity.Ready })
	}

	// The balancer has led the kept connection to m1, but m2 is chosen.
	var turns atomic.Int32
	var alternates atomic.Bool
	tap := newWiretap(t, func(address string) string {
		switch {
		case address != balancer:
			return address
		case alternates.Load() && turns.Add(1)%2 == 0:
			return second
		}
		return first
	})
	keep(balancer)
	_, request := keep(second)
	request.URL = "http://" + balancer
	alternates.Store(true)
	var snapshot bytes.Buffer
	s.must(direct.Snapshot(t.Context(), request, &snapshot))
	if _, received := tap.count(second, grpcPreface); received < snapshot.Len() {
		t.Errorf("behind a balancer: the snapshot has %d bytes, but m2 has sent %d", snapshot.Len(), received)
	}

	// m2 restarts between the steps.
	kept, request := keep(second)
	kill(kept)
	stopSecond = s.startOfPair(2)
	s.awaitPair()
	snapshot.Reset()
	if err := direct.Snapshot(t.Context(), request, &snapshot); err != nil || snapshot.Len() == 0 {
		t.Errorf("after a restart: got %d bytes, and %v", snapshot.Len(), err)
	}

	// m2 dies between the steps. The error lets the backup try the next member.
	kept, request = keep(second)
	kill(kept)
	snapshot.Reset()
	if err := direct.Snapshot(t.Context(), request, &snapshot); err == nil || snapshot.Len() > 0 {
		t.Errorf("from a dead member: got %d bytes, and %v", snapshot.Len(), err)
	}
}
