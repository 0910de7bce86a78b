package lookup

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover/member"
)

// fixedAnswer is a cluster that only answers the question about its members.
type fixedAnswer struct {
	asker
	answer Members
}

func (f *fixedAnswer) Members(context.Context, Question) (*Members, error) { return &f.answer, nil }

func targetFor(purpose Purpose, cluster asker) *Target {
	return &Target{attempt: &attempt{asker: cluster}, finder: Finder{Console: new(console.Console)}.Quiet(), purpose: purpose}
}

// Settings that lead to a stray member and to the cluster that lists it may mean either, so neither is changed.
func TestNoChangeBesideAStrayMember(t *testing.T) {
	cluster := &fixedAnswer{answer: Members{Members: control.Members{ClusterID: 7}, stray: &member.Member{ClusterID: 8, Name: "m3"}}}

	for purpose, isRefused := range map[Purpose]bool{ToShow: false, ToChange: true, ToDelete: true} {
		if _, err := targetFor(purpose, cluster).Members(t.Context(), Question{}); (err != nil) != isRefused {
			t.Errorf("purpose %d: got %v", purpose, err)
		}
	}
}

// The comparison with the rivals only holds for the cluster that has answered then.
func TestComparedClusterIsPinned(t *testing.T) {
	cluster := &fixedAnswer{answer: Members{Members: control.Members{ClusterID: 7}}}
	target := targetFor(ToChange, cluster)
	target.rivals = []candidate{{reason: byConfigFile}}
	must(t, target.checkRivals(t.Context(), &facts{purpose: ToChange}))

	cluster.answer.ClusterID = 8
	if _, err := target.Members(t.Context(), Question{}); err == nil {
		t.Error("another cluster was accepted")
	}
}

// The operator may mean the member in this machine's settings, rather than whatever has the default port.
func TestMembersFileIsARival(t *testing.T) {
	for name, create := range map[string]func(path string) error{
		"it describes another member": func(path string) error {
			return os.WriteFile(path, []byte("ETCD_NAME=m1\nETCD_INITIAL_ADVERTISE_PEER_URLS=http://192.0.2.1:2380\n"), 0o600)
		},
		"it can't be read": func(path string) error { return os.Mkdir(path, 0o700) },
	} {
		root := t.TempDir()
		must(t, os.Mkdir(filepath.Join(root, "etc"), 0o700))
		must(t, create(filepath.Join(root, "etc/etcd.env")))
		k := &facts{purpose: ToChange, files: []*etcdFile{newEtcdFile(t.Context(), platform.Find(root)[0])}}

		if rivals := rivalsOf(k, &attempt{candidate: candidate{reason: byDefaultPort}}); len(rivals) != 1 {
			t.Errorf("%s: got the rivals %+v", name, rivals)
		}
	}
}
