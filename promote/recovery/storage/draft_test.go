package storage

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"etcdops/discover/member"
)

// A client may have been told that a write was committed, although the log doesn't record that.
func TestDraftKeepsUncommittedWrites(t *testing.T) {
	const data = "a write"
	d, _ := read(t, write(t, 2, &raftpb.Entry{Data: []byte(data)}))

	draft, err := d.NewDraft(t.Context())
	check(t, err)

	result, _ := read(t, draft.Paths)
	if !slices.ContainsFunc(result.log.entries, func(e *raftpb.Entry) bool { return string(e.GetData()) == data }) {
		t.Errorf("the draft has only %v", result.log.entries)
	}
}

// Raft can't remove the last voter, so a learner is promoted first.
func TestLearnerIsPromotedFirst(t *testing.T) {
	d := &Data{ID: 2, Members: []member.Member{{ID: 1}, {ID: 2, IsLearner: true}}}

	changes := d.changes()
	if len(changes) != 2 || changes[0].GetType() != raftpb.ConfChangeAddNode || changes[0].GetNodeId() != 2 {
		t.Errorf("got %v", changes)
	}
}

// Nothing is put among the member's files unless etcd has made the draft a cluster of one.
func TestStageNeedsEtcdsSnapshot(t *testing.T) {
	d, _ := read(t, write(t, 3, new(raftpb.Entry)))
	draft, err := d.NewDraft(t.Context())
	check(t, err)

	err = draft.Stage(t.Context())
	if staged, _ := filesIn(d.Snap(), ".snap.db"); err == nil || len(staged) > 0 {
		t.Errorf("got %v, and the files %q", err, staged)
	}
}
