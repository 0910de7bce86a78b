package discover

import (
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/scripts/testkit/fake"
)

// --endpoints is tried after --initial-cluster. If auth is enabled, the endpoints are used as the
// member list.
func TestEndpoints(t *testing.T) {
	for name, test := range map[string]struct {
		denied error
		want   string
	}{
		"auth off": {nil, "m1"},
		"auth on":  {rpctypes.ErrGRPCUserEmpty, "m2:2379, m1:2379"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fake.Member{Answer: &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterA}}, Denied: test.denied}
				f.Serve(t, "m1:2379")
				config := Config{
					DataDir:        t.TempDir(),
					InitialCluster: cluster(fake.RefusingURL(t)), Endpoints: []string{"http://m2:2379", "http://m1:2379"},
				}
				resolution, err := Resolve(t.Context(), config)
				want := "cluster file=not set initial-cluster=failed endpoints=used default=not used"
				if got := sourceStates(resolution.Sources); err != nil || got != want || names(resolution.Members) != test.want {
					t.Errorf("got %s, %s, %v", got, names(resolution.Members), err)
				}
				checkComplete(t, resolution)
			})
		})
	}
}

// A variable and a config file may both name an endpoint.
func TestEndpointThatIsNamedTwice(t *testing.T) {
	runScenario(t, Config{Endpoints: []string{clientURLOf(1), clientURLOf(1)}}, func(s *scenario) {
		s.serve(1, 2)
		s.config.AskAll = true
		if _, err := Resolve(s.t.Context(), s.config); err != nil {
			s.t.Error(err)
		}
		s.delays = map[string]time.Duration{"m1:2379": 2 * headStart}
		s.expect("m1, m2", "")
	})
}

// etcd's config file adds the member's client URL, even if ETCD_ENDPOINTS was set aside.
func TestEndpointsBesideTheLastResort(t *testing.T) {
	runScenario(t, Config{InitialCluster: peerURLOf(1), Endpoints: []string{clientURLOf(1)}, LastEndpoints: []string{clientURLOf(2)}}, func(s *scenario) {
		s.serve(1)
		s.closed = []string{"m1:2380"}
		s.expect("m1", "")
	})
}

// A load balancer passes the first connection to a member that hangs.
func TestSecondTurnOfAnEndpoint(t *testing.T) {
	runScenario(t, Config{Endpoints: []string{clientURLOf(1), clientURLOf(1)}}, func(s *scenario) {
		s.serve(1, 2)
		s.change(stopServing, 1)
		time.AfterFunc(headStart/2, func() { s.serve(1, 2) })
		s.expect("m1, m2", "")
	})
}
