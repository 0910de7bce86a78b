package choice

import (
	"slices"
	"time"

	"etcdops/discover/member"
)

// Question asks the caller of Choose for a Fact.
type Question struct {
	Kind    Kind
	Timeout time.Duration // 0 = only the caller's own limits

	Source  string   // the name of the source that is read, or whose URLs are asked in turn; otherwise ""
	Targets []Target // for AskInTurn and AskAtOnce
	Answers []Answer // for FindWitnesses, ReadRevision and FindSource

	HasList        bool // AskInTurn: one of the targets has given a good list, so the others aren't needed
	HasClusterFile bool // ReadSource: the cluster has existed before, so waiting for its bootstrap would be wrong
	OnlyNear       bool // AskAtOnce: don't wait for machines that are off or far away
	IsKnown        bool // the cluster's ID is known, which makes a request at a client URL cheaper
	AsUser         bool // log in as the operator, if a client URL requires it
}

// Kind says what a Question asks for.
type Kind string

// The kinds, and the fields of Fact that reply to them.
const (
	// AskInTurn asks one target after another until one returns a list: Answers. Choose repeats the question while
	// Fact.HasMore is set, and the caller continues where it has stopped.
	AskInTurn     Kind = "ask in turn"
	AskAtOnce     Kind = "ask at once"    // Answers, one for each target
	FindWitnesses Kind = "find witnesses" // Witnesses for the lists in these answers; each costs a read that needs a quorum
	ReadRevision  Kind = "read revision"  // Position of the cluster of this answer; it needs neither a quorum nor a login
	ReadFile      Kind = "read file"      // File
	ReadSource    Kind = "read source"    // Source with its URLs, or SourceCode
	ReadSRV       Kind = "read SRV"       // Source, with today's SRV records if a domain is set
	FindSource    Kind = "find source"    // Source.Name: the source that also leads to the cluster of this answer
)

// Fact is the reply to one Question. Choose always asks in the same order, so the first fact replies to its first question.
type Fact struct {
	Answers    []Answer
	Witnesses  []Witness
	Position   Position
	File       File
	Source     Source
	SourceCode SourceCode // Waiting, Unreadable or TokenGone; "" if the source has URLs

	HasMore  bool // AskInTurn hasn't ended yet
	TimedOut bool // AskInTurn has ended at its time limit

	Elapsed     member.Milliseconds // since the search began
	IsCancelled bool                // the caller has no time for more questions
}

// Target is a URL that can be asked for the member list.
type Target struct {
	URL string
	Access
}

// Access says how to ask a URL.
type Access struct {
	IsClient   bool   // it is a client URL, not a peer URL
	ServerName string // the name that its certificate must have; "" = the host of the URL
}

// ClientName returns the name that certificates at client URLs must have; "" = the host.
func (a Access) ClientName() string {
	if a.IsClient {
		return a.ServerName
	}
	return ""
}

// Answer is the result of asking a target for the member list.
type Answer struct {
	Target
	ClusterID member.ClusterID
	Members   []member.Member
	Err       error // why there is no list; the rules only check whether it is nil

	IsHidden     bool // auth hides the list; hidden.go then fills in Members
	IsAbandoned  bool // the caller has stopped waiting for it, and has set Err
	IsNotNear    bool // Question.OnlyNear has left it out, and Err is set
	IsUnexpected bool // the settings describe a cluster without its ID, as a member's own do, and this one doesn't match

	Took        member.Milliseconds
	Certificate *member.Certificate // nil without TLS
}

// Listed returns the members that the target itself has listed.
func (a Answer) Listed() []member.Member {
	if a.IsHidden {
		return nil
	}
	return a.Members
}

// agrees reports whether both answers have the same list.
func (a Answer) agrees(other Answer) bool { return member.SameLists(a.Members, other.Members) }

// Witness is a voter that has returned a list before and after it served a read that needs a quorum. That proves that
// the list is up to date, and that the voter has a leader. A member without a quorum, or with a closed client port, can
// answer, but is no witness.
type Witness struct {
	Answer               // the answer whose list it confirms
	Self   member.Member // the voter
	Mark   member.Mark   // its position
}

// Position is how far a member of a cluster has come. It is zero if no client URL has answered.
type Position struct {
	member.Mark
	ClientURL string // where it was read
}

// factReader hands out the facts in their order. If they run out, it notes the question, and replies as if nobody had
// answered. So the rules needn't know whether a fact has arrived yet.
type factReader struct {
	unread  []Fact
	missing *Question // the first question without a fact

	// The sum of the facts that have been read.
	latest    Fact
	compared  []Answer  // from AskAtOnce
	witnesses []Witness // without forks
}

func (r *factReader) reply(q Question) Fact {
	if len(r.unread) == 0 {
		if r.missing == nil {
			r.missing = &q
		}
		return Fact{}
	}

	r.latest, r.unread = r.unread[0], r.unread[1:]
	if q.Kind == AskAtOnce {
		r.compared = append(r.compared, r.latest.Answers...)
	}
	return r.latest
}

// ask returns the fact that replies to a question.
func (s *search) ask(q Question) Fact {
	q.AsUser = s.asUser
	return s.facts.reply(q)
}

// askForWitnesses returns the witnesses for the lists in these answers. From then on, witnessesOf knows them too. The
// timeout may be 0.
func (s *search) askForWitnesses(timeout time.Duration, answers ...Answer) []Witness {
	if len(answers) == 0 {
		return nil
	}
	fact := s.ask(Question{Kind: FindWitnesses, Answers: answers, Timeout: timeout, IsKnown: s.isFollowing()})
	witnesses := where(fact.Witnesses, func(w Witness) bool { return !s.isFork(w.Answer, w.Mark) })
	s.facts.witnesses = append(s.facts.witnesses, witnesses...)
	return witnesses
}

// askForRevision returns the position of an answer's cluster.
func (s *search) askForRevision(a Answer) Position {
	return s.ask(Question{Kind: ReadRevision, Answers: []Answer{a}, Timeout: compareTimeout + 8*time.Duration(a.Took)}).Position
}

// witnessesOf returns the voters that have confirmed the list of an answer so far.
func (s *search) witnessesOf(a Answer) (voters []member.Member) {
	for _, w := range s.facts.witnesses {
		if w.agrees(a) {
			voters = append(voters, w.Self)
		}
	}
	return voters
}

// answersAt returns what the targets answer, from any cluster, and leaves out failures. It doesn't ask the URL of the
// answer that we have, and only waits once for each target. The others get more time if that answer has taken long.
func (s *search) answersAt(targets []Target, have Answer, timeout time.Duration) (answers []Answer) {
	var others []Target
	for _, t := range targets {
		if t.URL != have.URL && !slices.Contains(others, t) {
			others = append(others, t)
		}
	}

	s.askAtOnce(others, have, timeout)
	for _, t := range others {
		if a := s.answerOf(t); a != nil && a.Err == nil && a.ClusterID != 0 {
			answers = append(answers, *a)
		}
	}
	return answers
}

// askAtOnce gets an answer for each target that has none yet: see answerOf. A quick search first asks the machines that
// are near, and then only those that it still needs.
func (s *search) askAtOnce(targets []Target, have Answer, timeout time.Duration) {
	q := Question{Kind: AskAtOnce, Timeout: timeout + 2*time.Duration(have.Took)}
	q.Targets = where(targets, func(t Target) bool { return s.answerOf(t) == nil })
	if s.known.IsQuick && len(q.Targets) > 0 {
		near := q
		near.OnlyNear = true
		s.ask(near)
	}

	q.Targets = where(targets, func(t Target) bool {
		a := s.answerOf(t)
		return a == nil || (a.IsNotNear && s.needsAnswer(t, have))
	})
	if len(q.Targets) > 0 {
		s.ask(q)
	}
}

// answerOf returns a target's answer, or nil if it is worth asking.
func (s *search) answerOf(t Target) *Answer {
	if p := s.peers.Of(t); p != nil && !p.mayAsk {
		return &p.Answer
	}
	for _, a := range slices.Backward(s.facts.compared) { // a machine that isn't near may have been asked again
		if a.Target == t {
			return &a
		}
	}
	return nil
}
