package lookup

import (
	"context"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/choose"
	"etcdops/discover/member"
)

// fixedAnswer is a cluster that only answers the question about its members.
type fixedAnswer struct {
	asker
	answer Members
}

func (f *fixedAnswer) Members(context.Context, Question) (*Members, error) { return &f.answer, nil }

func targetFor(command choose.Command, cluster asker) *Target {
	return &Target{attempt: &attempt{asker: cluster}, finder: Finder{Console: new(console.Console)}.Quiet(), facts: &facts{Facts: choose.Facts{Command: command}}}
}

// Settings that lead to a stray member and to the cluster that lists it may mean either, so neither is changed.
func TestNoChangeBesideAStrayMember(t *testing.T) {
	cluster := &fixedAnswer{answer: Members{Members: control.Members{ClusterID: 7}, stray: &member.Member{ClusterID: 8, Name: "m3"}}}

	for command, isRefused := range map[choose.Command]bool{choose.Members: false, choose.Defrag: true, choose.Etcdctl: true} {
		if _, err := targetFor(command, cluster).Members(t.Context(), Question{}); (err != nil) != isRefused {
			t.Errorf("command %d: got %v", command, err)
		}
	}
}

// The comparison with the rivals only holds for the cluster that has answered then.
func TestComparedClusterIsPinned(t *testing.T) {
	cluster := &fixedAnswer{answer: Members{Members: control.Members{ClusterID: 7}}}
	target := targetFor(choose.Defrag, cluster)
	target.facts.Config.IsFlag, target.facts.SourceVariable = true, true
	must(t, target.CheckRivals(t.Context(), false))

	cluster.answer.ClusterID = 8
	if _, err := target.Members(t.Context(), Question{}); err == nil {
		t.Error("another cluster was accepted")
	}
}
