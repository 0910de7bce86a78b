package ask

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/member"
)

// The file describes both members of its name, so the result must not depend on their order.
func TestTakenName(t *testing.T) {
	const here, elsewhere = "http://127.0.0.4:2380", "http://203.0.113.3:2380"
	root := t.TempDir()
	path := filepath.Join(root, "etc/default/etcd")
	settings := "ETCD_NAME=m3\nETCD_INITIAL_CLUSTER=m3=" + elsewhere + ",m3=" + here + "\nETCD_INITIAL_ADVERTISE_PEER_URLS=" + here + "\n"
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(settings), 0o644); err != nil {
		t.Fatal(err)
	}

	for _, test := range []struct{ name, started, added, want string }{
		{"m3", elsewhere, here, "m3"},
		{"m2", elsewhere, here, ""},
		{"m3", here, elsewhere, ""}, // the machine of the member that has the name
	} {
		members := health.Rows{
			{ID: 1, Name: test.name, Status: member.Healthy, PeerURLs: []string{test.started}},
			{ID: 2, Name: member.Unstarted, Status: member.Unstarted, PeerURLs: []string{test.added}},
		}
		for range 2 {
			if got := takenName(t.Context(), platform.Find(root), members); got != test.want {
				t.Errorf("%+v, with member %s first: got %q", test, members[0].ID, got)
			}
			slices.Reverse(members)
		}
	}
}
