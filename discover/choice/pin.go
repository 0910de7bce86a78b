package choice

import (
	"slices"
	"strings"

	"etcdops/discover/member"
)

// Pin is the cluster to which all answers must belong. It is the first of these: the one that the operator accepts,
// the running proxy's, the one in --cluster-id, the one in the cluster file if that is tried, and that of the first good
// list. Only the last can still change, once: see stray.go.
type Pin struct {
	ID   member.ClusterID // 0 = any cluster counts
	By   PinnedBy
	Path string // of the cluster file, for ByFile
}

// PinnedBy says where a Pin is from.
type PinnedBy string

// The origins of a pin.
const (
	BySetting  PinnedBy = ""
	ByFile     PinnedBy = "file"
	ByAnswer   PinnedBy = "answer"
	BySize     PinnedBy = "size" // the first answer was from a stray member
	ByOperator PinnedBy = "operator"
)

func (s *search) isOtherCluster(a Answer) bool { return s.pin.ID != 0 && a.ClusterID != s.pin.ID }

// doubtAbout is for URLs at which any cluster may answer. They may be another way to the cluster that the operator
// means, but must never lead to another one. It returns why an answer from there doesn't count, or "". Unlike
// OtherCluster, these codes are no sign that our cluster was replaced.
func (s *search) doubtAbout(a Answer, via Source) (doubt PeerCode) {
	switch {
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
