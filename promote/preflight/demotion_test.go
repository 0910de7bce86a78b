package preflight

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/test/bufconn"

	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/scripts/testkit/fake"
)

// demotionCase is a cluster of five, whose member m5 is to be demoted. Unless a test changes it, only m5 is down.
type demotionCase struct {
	voters  map[int]*fake.Member // those that run
	sources discover.Config
	version string // of m5's etcd
	entries string // of m5's journal
}

// TestDemotion starts with a demotion without problems, and changes one thing at a time.
func TestDemotion(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(*demotionCase)
		isRefused bool
	}{
		"nothing":                      {func(*demotionCase) {}, false},
		"another voter is down":        {func(c *demotionCase) { delete(c.voters, 2) }, true},
		"an alarm":                     {func(c *demotionCase) { c.voters[1].Answer.Errors = []string{"memberID:1 alarm:NOSPACE "} }, true},
		"all voters are down":          {func(c *demotionCase) { clear(c.voters) }, true},
		"m5 serves on another machine": {func(c *demotionCase) { c.voters[5] = follower(5) }, true},
		"etcd 3.4":                     {func(c *demotionCase) { c.version = "3.4.40" }, true},
		"the promotion isn't finished": {func(c *demotionCase) {
			c.entries = `{"step":"hand-over","event":"done","member_id":"0000000000000005"}`
		}, true},
		"no user": {func(c *demotionCase) {
			c.sources = discover.Config{Endpoints: []string{"http://" + clientAddress(1)}}
			c.voters[1].Denied = rpctypes.ErrGRPCUserEmpty
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &demotionCase{
					voters:  map[int]*fake.Member{1: follower(1), 2: follower(2), 3: follower(3), 4: follower(4)},
					sources: discover.Config{InitialCluster: "m1=http://" + peerAddress},
					version: "3.7.3", entries: `{"step":"finish","event":"done","member_id":"0000000000000005"}`,
				}
				test.change(c)
				c.serve(t)

				preview, err := Run(t.Context(), c.promoter(t), promote.Request{Demote: true}, Options{Depth: health.DepthStatus})

				if errors.As(err, new(*promote.PhaseError)) && test.isRefused {
					return
				} else if err != nil {
					t.Fatal(err)
				}
				if got := len(preview.Refusals) > 0; got != test.isRefused {
					t.Errorf("got the refusals %+v; want some: %t", preview.Refusals, test.isRefused)
				}
			})
		})
	}
}

const (
	clusterID   = 0xc1
	peerAddress = "127.0.0.1:10" // of m1
)

func clientAddress(id int) string { return fmt.Sprint("127.0.0.1:", id) }

// follower returns a member whose leader is m1.
func follower(id uint64) *fake.Member {
	m := fake.Leader(clusterID)
	m.Answer.Header.MemberId, m.Metrics = id, http.NotFound
	return m
}

// serve starts the voters, and a peer URL that lists all five. Other addresses refuse connections.
func (c *demotionCase) serve(t *testing.T) {
	t.Helper()
	network := remote.Dial
	remote.Dial = func(context.Context, string, string, time.Duration) (net.Conn, error) {
		return nil, syscall.ECONNREFUSED
	}
	t.Cleanup(func() { remote.Dial = network })

	var members []map[string]any
	for id := 1; id <= 5; id++ {
		members = append(members, map[string]any{
			"id": id, "name": fmt.Sprint("m", id),
			"peerURLs": []string{fmt.Sprint("http://127.0.0.1:", 10*id)}, "clientURLs": []string{"http://" + clientAddress(id)},
		})
		if voter := c.voters[id]; voter != nil {
			voter.Serve(t, clientAddress(id))
		}
	}

	listener := bufconn.Listen(4 << 10)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", fmt.Sprintf("%x", clusterID))
		json.NewEncoder(w).Encode(members)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){peerAddress: listener.DialContext})
}

// promoter returns the Promoter of m5, whose etcd isn't running.
func (c *demotionCase) promoter(t *testing.T) *promote.Promoter {
	t.Helper()
	p := &promote.Promoter{DataDir: t.TempDir(), Follower: discover.NewFollower(c.sources)}
	dir := filepath.Join(p.DataDir, datadir.StateDir)
	journal := fmt.Sprintf(`{"name":"m5","binary":{"version":%q}}`+"\n%s\n", c.version, c.entries)
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "promotion.journal"), []byte(journal), 0o600), p.Open()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.CloseJournal)
	return p
}
