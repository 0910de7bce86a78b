package agent

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/commands/control"
	"etcdops/discover"
	"etcdops/promote"
	"etcdops/scripts/testkit/fake"
)

// TestUpdateStopped checks that an update only changes the journal if nothing is against it.
func TestUpdateStopped(t *testing.T) {
	const plan = `{"name":"m2","peer_urls":["http://192.0.2.2:2380"],"advertise_client_urls":["http://192.0.2.2:2379"],"binary":{"path":"/bin/true"}}`
	const flag = "--max-wals=9"
	for name, test := range map[string]struct {
		member                       string
		isDryRun, isLocked, isStored bool
	}{
		"accepted":              {isStored: true},
		"dry run":               {isDryRun: true},
		"refused":               {member: "another"},
		"an agent has the lock": {isLocked: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := &startCase{t: t, dir: t.TempDir()}
			writeJournal(t, c.dir, plan, "finish done")
			if test.isLocked {
				locked(c)
			}

			request := promote.Request{Update: true, Name: test.member, EtcdFlags: []string{flag}}
			answer, err := UpdateStopped(t.Context(), c.dir, control.ChangeRequest{Request: request, DryRun: test.isDryRun})

			journal, readErr := os.ReadFile(filepath.Join(c.dir, journalFile))
			must(t, readErr)
			if got := strings.Contains(string(journal), flag); got != test.isStored {
				t.Errorf("stored: %t, want %t; the answer is %+v, %v", got, test.isStored, answer, err)
			}
		})
	}
}

// Only the heartbeats show a link that drops all packets. A preview may skip them, because Start checks again.
func TestChangeWaitsForHeartbeats(t *testing.T) {
	for name, test := range map[string]struct {
		action              control.Action
		isDryRun, isRefused bool
	}{
		"preview": {action: control.Preview},
		"dry run": {action: control.Preview, isDryRun: true, isRefused: true},
		"start":   {action: control.Start, isRefused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &promote.Promoter{DataDir: t.TempDir()}
				writeJournal(t, p.DataDir, "{}", "finish done")
				must(t, p.Open())
				defer p.CloseJournal()
				p.SetFollower(discover.NewFollower(discover.Config{Endpoints: serveSilentLink(t)}))

				request := control.ChangeRequest{Request: promote.Request{Demote: true}, DryRun: test.isDryRun}
				preview, err := checkAndBegin(t.Context(), p, test.action, request, nil)
				if err != nil || preview == nil || (len(preview.Refusals) > 0) != test.isRefused {
					t.Errorf("got %+v, %v; want refused: %t", preview, err, test.isRefused)
				}
			})
		})
	}
}

// serveSilentLink starts two voters, and returns their URLs. Both report their link as up, but only the leader gets heartbeats.
func serveSilentLink(t *testing.T) []string {
	const leader, follower = 1, 3
	list := []*pb.Member{
		{ID: leader, Name: "m1", ClientURLs: []string{"http://127.0.0.1:1"}},
		{ID: follower, Name: "m3", ClientURLs: []string{"http://127.0.0.1:3"}},
	}
	began := time.Now()

	for _, m := range list {
		voter := fake.Leader(ourCluster)
		voter.Answer.Header.MemberId, voter.Answer.Version, voter.List = m.ID, "3.7.1", list
		voter.Metrics = func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "etcd_server_id{server_id=\"%x\"} 1\n", m.ID)
			fmt.Fprintf(w, "etcd_network_active_peers{Local=\"%x\",Remote=\"%x\"} 1\n", m.ID, leader+follower-m.ID)
			if m.ID == leader {
				bytes := time.Since(began).Milliseconds()
				fmt.Fprintf(w, "etcd_network_peer_received_bytes_total{From=\"0\"} %d\n", bytes)
			}
		}
		voter.Serve(t, strings.TrimPrefix(m.ClientURLs[0], "http://"))
	}
	return slices.Concat(list[0].ClientURLs, list[1].ClientURLs)
}
