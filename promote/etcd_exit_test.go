package promote

import (
	"errors"
	"io"
	"net/http"
	"os/exec"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/fake"
	"etcdops/scripts/testkit/wait"
)

// serveVoter starts a cluster of one, whose member has the ID 1, and returns a Follower for it. It needs no network.
func serveVoter(t *testing.T, voter *fake.Member) *discover.Follower {
	t.Helper()
	const address = "127.0.0.1:1"
	voter.Advertised, voter.Metrics = []string{"http://" + address}, http.NotFound
	voter.Serve(t, address)
	return discover.NewFollower(discover.Config{Endpoints: voter.Advertised})
}

// An etcd that exits with 0 only counts as removed if its own cluster shows that just now. --discard-data relies on it.
func TestQuietExitNeedsEvidence(t *testing.T) {
	process, err := etcd.Start(exec.CommandContext(t.Context(), "/bin/true"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	wait.Receive(t, "etcd has exited", process.Done())

	for name, test := range map[string]struct {
		id        member.MemberID
		cluster   member.ClusterID
		denied    error
		isOld     bool // the list can't be refreshed
		isRemoved bool
	}{
		"not listed":      {id: 2, cluster: 0xc1, isRemoved: true},
		"listed":          {id: 1, cluster: 0xc1},
		"another cluster": {id: 2, cluster: 0xc2},
		"hidden list":     {id: 2, cluster: 0xc1, denied: rpctypes.ErrGRPCUserEmpty},
		"old list":        {id: 2, cluster: 0xc1, isOld: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				voter := fake.Leader(0xc1)
				voter.Denied = test.denied
				p := &Promoter{etcd: process, Follower: serveVoter(t, voter), journal: &journal{MemberID: test.id, Plan: Plan{ClusterID: test.cluster}}}
				if _, err := p.Follower.Refresh(t.Context()); err != nil {
					t.Fatal(err)
				}
				if test.isOld {
					fake.DialSilence(t)
				}

				exit, ok := errors.AsType[*etcd.ExitError](p.exitError(t.Context()))

				if !ok || exit.Removed() != test.isRemoved {
					t.Errorf("got %v, want removed: %t", exit, test.isRemoved)
				}
			})
		})
	}
}
