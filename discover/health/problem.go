package health

// Problem is something that is wrong with the cluster, or will be.
type Problem struct {
	Code    Code     `json:"code"`
	Names   []string `json:"members"`           // the names of the members that the problem concerns
	Warning bool     `json:"warning,omitempty"` // nothing fails because of it yet
	Members Rows     `json:"-"`
}

func newProblem(code Code, members ...Row) Problem {
	return Problem{Code: code, Names: Rows(members).names(), Members: members}
}

// Code is the kind of a problem. It decides what an operator is told.
type Code string

// The problems that show in a member's answers. Row.Problem is one of them.
const (
	Stopped        Code = "stopped"         // its machine refuses connections
	NoConnection   Code = "no_connection"   // its machine doesn't answer
	NoAddress      Code = "no_address"      // the name in its client URL doesn't resolve
	Hangs          Code = "hangs"           // its machine accepts connections, but the process doesn't answer
	ItsCertificate Code = "its_certificate" // we refuse its certificate
	OurCertificate Code = "our_certificate" // it refuses ours
	NoLeader       Code = "no_leader"
	Slow           Code = "slow"          // it has a leader, but doesn't answer a linearizable read in time
	Full           Code = "full"          // alarm NOSPACE; a Problem concerns the members that raised it
	Corrupt        Code = "corrupt"       // alarm CORRUPT; a Problem concerns the members that it names
	DataDiffers    Code = "data_differs"  // see differing
	Defragmenting  Code = "defragmenting" // it has told the running proxy so
)

// The problems that only Judge finds.
const (
	Split        Code = "split"            // several clusters have this ID, and each has a leader
	OtherHalf    Code = "other_half"       // its data is that of another half of a split cluster
	OnlyRemoved  Code = "only_removed"     // only these members answer, which aren't in the list: see member.Removed
	OtherCluster Code = "other_cluster"    // Verdict.OtherCluster answers instead of ours
	Stray        Code = "stray"            // it is our only member, but Verdict.OtherCluster serves and lists its address
	BesideEmpty  Code = "beside_empty"     // it runs alone and has stored keys, unlike the larger cluster that lists its address
	NotChosen    Code = "not_chosen"       // the proxy refuses requests because of Verdict.OtherCluster: see member.List.StrayOf
	NoQuorum     Code = "no_quorum"        // too few voters answer
	WritesFail   Code = "writes_fail"      // it leads and serves reads, but has failed the WriteProbe
	AtQuota      Code = "at_quota"         // its file has all but reached the quota, and the alarms can't be read
	Unstarted    Code = "unstarted"        // it is in the member list, but has never joined
	Unusable     Code = "unusable"         // it doesn't serve for another reason, which is Row.Reason
	Snapshot     Code = "gets_snapshot"    // it doesn't serve, because it is receiving a copy of the database
	NotVoting    Code = "not_voting"       // see Row.NotVoting
	Behind       Code = "behind"           // it hasn't applied many entries of the log
	CutOff       Code = "cut_off"          // the leader can't reach it
	Unlinked     Code = "link_down"        // the first member can't reach the second
	Silent       Code = "link_silent"      // the first member gets no heartbeats from at least one of the others
	Unsettled    Code = "link_unconfirmed" // the link from the first member to the second may be down
	PeerRefused  Code = "peer_certificate_invalid"
	PortShared   Code = "port_shared" // it runs, but a proxy gets the connections at one of its ports

	CallsFail    Code = "calls_fail" // see Row.Failing
	NearlyFull   Code = "nearly_full"
	WrongClock   Code = "wrong_clock"
	OurClock     Code = "our_clock" // all members' clocks differ from this machine's in the same way
	Expires      Code = "certificate_expires"
	PeerExpires  Code = "peer_certificate_expires"
	LeftBehind   Code = "left_behind"    // this machine's member doesn't serve, and another cluster answers
	OtherPeerURL Code = "other_peer_url" // this machine's member doesn't use the peer URL in the member list

	LocalPeerURL Code = "local_peer_url" // no other machine can use its peer URL
	SameName     Code = "same_name"      // these members have one name
	Learner      Code = "learner"        // it serves, and could be a voter

	// Miscounted only prevents a change of the member list. Each voter that would be asked counts another one as
	// disconnected, although their link is up.
	Miscounted Code = "miscounted"

	// These only prevent a member from stopping.
	TooFewVoters Code = "too_few_voters"
	CannotReturn Code = "cannot_return"     // these members' peer certificates aren't valid
	LinksUnknown Code = "links_unknown"     // it may lead, and nothing shows that these voters reach each other
	Forced       Code = "force_new_cluster" // see Row.ForcedBy
)
