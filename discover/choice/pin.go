package choice

import (
	"cmp"
	"slices"
	"strings"

	"etcdops/discover/member"
)

// Pin is the cluster to which all answers must belong. It is the first of these: the one that the operator accepts,
// the running proxy's, the one in --cluster-id, the one in the cluster file if that is tried or the new source leads to
// it, and that of the first good list. Only the last two can still change, once: see stray.go.
type Pin struct {
	ID   member.ClusterID // 0 = any cluster counts
	By   PinnedBy
	Path string // of the cluster file, for ByFile

	// The cluster file keeps these with the ID.
	Basis   Basis
	StrayOf member.ClusterID // see member.List.StrayOf
	FoundAt int64            // the revision at which the proxy has found a cluster of one, until a claimant answers; otherwise 0
}

// Basis records whether anybody has decided for the pinned cluster.
type Basis string

// The bases.
const (
	Found      Basis = "found"  // it has only answered at the source
	Chosen     Basis = "chosen" // the operator has named it, with accept-cluster or --cluster-id
	Unrecorded Basis = ""       // a release before 2.0.0 has saved it; that counts as Chosen while the source is unchanged
)

// PinnedBy says where a Pin is from.
type PinnedBy string

// The origins of a pin.
const (
	BySetting  PinnedBy = ""
	ByFile     PinnedBy = "file"
	ByAnswer   PinnedBy = "answer"
	BySize     PinnedBy = "size" // the cluster that would have been pinned is a stray member
	ByOperator PinnedBy = "operator"
)

func (s *search) isOtherCluster(a Answer) bool { return s.pin.ID != 0 && a.ClusterID != s.pin.ID }

// keepSavedCluster is for a search without a pin, after it has asked a source. If the cluster file is for other flags,
// its cluster still wins if the source leads there. So a mistyped URL beside correct ones moves no proxy, while a
// source that only names another cluster does.
func (s *search) keepSavedCluster(source Source) {
	if s.file.State != ForOtherFlags || s.known.AnyCluster || !s.leadsToSavedCluster(source) {
		return
	}
	pin := s.file.Pin
	pin.Basis = cmp.Or(pin.Basis, Found)
	if len(where(source.URLs, func(url string) bool { return !listsURL(s.file.List.Members, url) })) == 0 {
		pin.StrayOf = 0 // the operator has removed the other cluster's URLs
	}
	s.judgeAgain(pin, source)
	if s.peers.First() == nil { // its members may only have been slow
		s.askInTurn(source.URLs, source, 0)
	}
}

// leadsToSavedCluster reports whether the cluster in the file answers at one of a source's URLs, or had a member at one
// that is silent.
func (s *search) leadsToSavedCluster(source Source) bool {
	saved := s.file.List
	var first Answer
	if p := s.peers.First(); p != nil {
		first = p.Answer
	}
	if first.ClusterID == saved.ClusterID {
		return true
	}

	// The usual reason to correct a source is that it has led to a stray member. A hidden list can't show that.
	mayBeStray := len(s.file.members()) == 1 && s.file.Pin.Basis != Chosen
	if mayBeStray && first.IsHidden && len(where(saved.Members, isIdentified)) > 0 {
		return false
	}

	answers := append(s.answersAt(targetsAt(source.URLs, source.Access), first, compareTimeout), first)
	if slices.ContainsFunc(answers, func(a Answer) bool { return a.ClusterID == saved.ClusterID }) {
		return true
	}

	// Endpoints that have only stood in for a hidden list don't count, and neither do URLs that any cluster may have.
	members := where(saved.Members, isIdentified)
	silent := where(source.URLs, func(url string) bool {
		hasAnswered := slices.ContainsFunc(answers, func(a Answer) bool { return a.URL == url })
		return !hasAnswered && !member.IsDefaultURL(url) && (listsURL(members, url) || slices.Contains(saved.PeerURLs, url))
	})

	// The operator may have stopped a stray member before correcting the source.
	if mayBeStray && isLargerWith(first, silent) {
		return !s.outranks(first, 0)
	}
	return len(silent) > 0
}

// judgeAgain replaces the pin, and judges the answers of step 1 as if it had been there from the start, and as if the
// answers in first had come before them.
func (s *search) judgeAgain(pin Pin, source Source, first ...Answer) {
	s.pin = pin
	answers := first
	for n, p := range s.peers {
		if p.IsGood() || p.IsRefused() {
			s.peers[n].Code = NoTurn // until it is judged again
			answers = append(answers, p.Answer)
		}
	}
	for _, a := range answers {
		s.record(a, source)
	}
}

// doubtAbout is for URLs at which any cluster may answer. They may be another way to the cluster that the operator
// means, but must never lead to another one. It returns why an answer from there doesn't count, or "". Unlike
// OtherCluster, these codes are no sign that our cluster was replaced.
func (s *search) doubtAbout(a Answer, via Source) (doubt PeerCode) {
	switch {
	case via.IsRegistry && a.ClusterID == member.StockClusterID && member.IsDefaultURL(a.URL):
		return NotRegistered // etcd derives the IDs of a registered member from the registry's token
	case s.hasOurID(a, via):
		return ""
	case via.Kind == LastResort && !s.listsConfiguredPeer(a):
		doubt = Unidentified
	case a.IsUnexpected && (via.Kind == Static || via.Kind == LastResort):
		doubt = Unexpected
	default:
		return ""
	}

	if listsItselfWithoutTLS(a) { // then it probably is our cluster, and the operator needs to know the cause
		return WrongScheme
	}
	return doubt
}

// hasOurID reports whether the cluster ID of an answer is enough to identify it as ours.
func (s *search) hasOurID(a Answer, via Source) bool {
	isSaved := s.file.State == ForSameFlags && a.ClusterID == s.file.List.ClusterID
	if a.ClusterID != s.pin.ID && !isSaved {
		return false
	}

	// Each etcd with the default settings has this ID, so it must also be on a machine that a failed source names.
	if via.Kind == LastResort && a.ClusterID == member.StockClusterID {
		isOnMachine := func(url string) bool { return member.MachineOf(url) == member.MachineOf(a.URL) }
		return slices.ContainsFunc(s.attempts, func(at Attempt) bool { return at.hasFailed() && slices.ContainsFunc(at.URLs, isOnMachine) })
	}
	return true
}

// listsConfiguredPeer reports whether an answer has a peer URL that a failed source also names.
func (s *search) listsConfiguredPeer(a Answer) bool {
	for _, m := range a.Listed() {
		peerURLs := member.PeerURLSet(m.PeerURLs)
		if slices.ContainsFunc(s.attempts, func(at Attempt) bool { return at.sharedPeer(peerURLs) != "" }) {
			return true
		}
	}
	return false
}

// sharedPeer returns one of the peer URLs if the attempt has failed and names it too, or "". The default URLs don't
// count, because any cluster may have them.
func (a Attempt) sharedPeer(peerURLs []string) string {
	for _, peerURL := range a.URLs {
		if a.hasFailed() && slices.Contains(peerURLs, peerURL) && !member.IsDefaultURL(peerURL) {
			return peerURL
		}
	}
	return ""
}

// listsItselfWithoutTLS reports whether a peer has answered at an https URL that its own member list has with http.
func listsItselfWithoutTLS(a Answer) bool {
	address, isSecure := strings.CutPrefix(a.URL, "https://")
	return isSecure && slices.ContainsFunc(a.Listed(), func(m member.Member) bool { return slices.Contains(m.PeerURLs, "http://"+address) })
}
