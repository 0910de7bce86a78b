package member

import (
	"fmt"
	"testing"
)

// listOfSize returns started voters with the IDs 1 to size.
func listOfSize(size int) (list []Member) {
	for n := 1; n <= size; n++ {
		list = append(list, Member{ID: MemberID(n), Name: fmt.Sprint("m", n)})
	}
	return list
}

// pastOfSize returns the Past of a cluster whose members have all been seen in term 3, at revision 100.
func pastOfSize(size int) Past {
	past := Past{}.For(List{ClusterID: 1, Members: listOfSize(size)})
	for _, m := range listOfSize(size) {
		past = past.With(Mark{Member: m.ID, Term: 3, Revision: 100})
	}
	return past
}

var wiped = Mark{Member: 1, Term: 2, Revision: EmptyRevision}

func TestShortLists(t *testing.T) {
	for voters, longest := range map[int]int{1: 0, 2: 0, 3: 1, 4: 1, 5: 2, 7: 3} {
		for size := 1; size <= voters; size++ {
			if got := pastOfSize(voters).IsFork(wiped, listOfSize(size)); got != (size <= longest) {
				t.Errorf("%d of %d voters: a fork is %v", size, voters, got)
			}
		}
	}

	growing := append(listOfSize(1), Member{ID: 8}, Member{ID: 9, Name: "m9", IsLearner: true})
	if !pastOfSize(3).IsFork(wiped, growing) {
		t.Error("a learner or an unstarted member counts")
	}
}

func TestEitherNumberShowsAFork(t *testing.T) {
	for _, test := range []struct {
		term     uint64
		revision int64
		isFork   bool
	}{{3, 100, false}, {4, 100, false}, {4, 99, true}, {2, 100, true}, {2, 1 << 30, true}} {
		if got := pastOfSize(3).IsFork(Mark{Member: 1, Term: test.term, Revision: test.revision}, listOfSize(1)); got != test.isFork {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

// A member that was down all the time has no mark. After --force-new-cluster, it is behind the others, but isn't new.
func TestMemberWithoutMark(t *testing.T) {
	for now, isFork := range map[Mark]bool{{Term: 2, Revision: 7}: true, {Term: 5, Revision: EmptyRevision}: true, {Term: 3, Revision: 60}: false} {
		now.Member = 9
		if got := pastOfSize(3).IsFork(now, listOfSize(1)); got != isFork {
			t.Errorf("%+v: got %v", now, got)
		}
	}
}

// Without a list, members are forks until so many have gone back that no quorum is left.
func TestForksWithHiddenLists(t *testing.T) {
	past := pastOfSize(5)
	for n, want := range []bool{true, true, false} {
		now := Mark{Member: MemberID(n + 1), Term: 2, Revision: 40}
		if now.IsFork = past.IsFork(now, nil); now.IsFork != want {
			t.Errorf("member %d: a fork is %v", n+1, now.IsFork)
		}
		past = past.With(now)
	}
}

// Its own clients may take a fork past its mark. Without a list, only the others' answers show that it is back among them.
func TestHiddenForkStaysRefused(t *testing.T) {
	ahead := Mark{Member: 1, Term: 3, Revision: 500, IsFork: true}
	past := pastOfSize(3).With(Mark{Member: 1, Term: 2, Revision: EmptyRevision, IsFork: true}).With(ahead)
	if !past.IsFork(ahead, nil) || past.MarkOf(1).Revision != 100 {
		t.Errorf("alone: %+v", past)
	}
	past = past.With(Mark{Member: 2, Term: 4, Revision: 100, IsWitness: true})
	if !past.IsFork(ahead, nil) {
		t.Error("it is served beside a cluster in another term")
	}
	if past.IsFork(Mark{Member: 1, Term: 4, Revision: 100}, nil) {
		t.Error("it is still refused with its data, and in the cluster's term")
	}
}

// A restored first member stays behind its mark for long, although new members have joined it.
func TestHiddenForkEndsWhenOthersJoin(t *testing.T) {
	restored, refused := Mark{Member: 1, Term: 2, Revision: 40}, Mark{Member: 1, Term: 2, Revision: 30, IsFork: true}
	past := pastOfSize(3).With(refused)
	if !past.With(Mark{Member: 2, Term: 3, Revision: 100, IsWitness: true}).IsFork(Mark{Member: 1, Term: 3, Revision: 40}, nil) {
		t.Error("it is served beside the old cluster, which happens to be in the same term")
	}

	joined := Mark{Member: 4, Term: 2, Revision: 35, IsWitness: true}
	if !past.NeedsWitness(4) || past.With(joined).NeedsWitness(4) || pastOfSize(3).NeedsWitness(4) {
		t.Error("a member must be asked for a read once, and only beside a fork")
	}
	if past = past.With(joined); past.IsFork(restored, nil) {
		t.Error("it is still refused beside a member that has joined it")
	}
	if !past.With(restored).With(refused).IsFork(restored, nil) {
		t.Error("the witness of one restore also ends the refusal after the next")
	}
}

// A follower that is cut off serves no read. It doesn't show that the restored member has the cluster's data, whether it
// was heard before the restore or not, and even if it seems to have reached that member's mark, which may be rounded.
func TestHiddenForkBesideLaggingMember(t *testing.T) {
	old, refused := Mark{Member: 1, Term: 2, Revision: 32}, Mark{Member: 1, Term: 2, Revision: 8, IsFork: true}
	for _, lagging := range []Mark{{Member: 3, Term: 2, Revision: 2}, {Member: 3, Term: 2, Revision: 34}} {
		for _, past := range []Past{Past{Voters: 3}.With(old), Past{Voters: 3}.With(lagging).With(old)} {
			for _, revision := range []int64{8, 50} { // its own clients may take it past its mark
				if !past.With(refused).With(lagging).IsFork(Mark{Member: 1, Term: 2, Revision: revision}, nil) {
					t.Errorf("it is served at revision %d beside %+v", revision, lagging)
				}
			}
		}
	}
}

func TestPastFollowsTheList(t *testing.T) {
	past := pastOfSize(3)
	for name, test := range map[string]struct {
		list          List
		voters, marks int
	}{
		"shrunk":          {List{ClusterID: 1, Members: listOfSize(1)}, 1, 1},
		"maybe outdated":  {List{ClusterID: 1, Members: listOfSize(1), Earlier: [][]Member{listOfSize(3)}}, 3, 3},
		"being replayed":  {List{ClusterID: 1, Members: append(listOfSize(2), Member{ID: 3})}, 3, 3},
		"hidden":          {List{ClusterID: 1, Members: []Member{{Name: "m1:2379"}, {Name: "m2:2379"}}}, 3, 3},
		"another cluster": {List{ClusterID: 2, Members: listOfSize(3)}, 3, 0},
	} {
		if got := past.For(test.list); got.Voters != test.voters || len(got.Marks) != test.marks {
			t.Errorf("%s: got %+v", name, got)
		}
	}
	if len(past.Marks) != 3 || past.Rounded().Marks[0].Revision != 64 || past.Marks[0].Revision != 100 {
		t.Errorf("the Past has changed to %+v", past)
	}
}
