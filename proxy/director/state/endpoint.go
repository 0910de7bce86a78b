package state

import (
	"slices"
	"strings"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
)

// State is what a member can do at one of its client URLs. The endpoints with the highest rank get the new calls.
// Three things refine that rule. An endpoint that is Serving again gets its clients back only after timers.WarmUp. A
// slow or stalled endpoint loses its clients: see slow.go. And a client with a token waits for a check of its own
// member when an outage of all members ends, or if another member refuses that token.
type State uint8

// The states. A new endpoint is Unchecked.
const (
	Removed       State = iota // no longer on the member list
	Looping                    // calls come back to this proxy
	Down                       // no member of the cluster answers
	Bypassed                   // its first check is still running, and the fallbacks serve meanwhile
	Unchecked                  // its first check is running
	Degraded                   // it answers, but no linearizable read: it has no leader, lags, or is exiting
	Defragmenting              // it has announced that it serves nobody for now
	Serving                    // it answers linearizable reads
)

// rank orders the states by what a client can expect.
type rank uint8

const (
	unusable   rank = iota // only tried if no endpoint has a higher rank
	mayAnswer              // serializable reads may work
	fullyWorks             // all calls work
)

var states = [...]struct {
	name string
	rank rank
}{
	Removed:       {"removed", unusable},
	Looping:       {"looping", unusable},
	Down:          {"down", unusable},
	Bypassed:      {"bypassed", unusable},
	Unchecked:     {"unchecked", mayAnswer},
	Degraded:      {"degraded", mayAnswer},
	Defragmenting: {"defragmenting", mayAnswer},
	Serving:       {"serving", fullyWorks},
}

// trigger is what changes a state.
type trigger uint8

const (
	checkPassed      trigger = iota // a check's ping and its linearizable read were answered
	readFailed                      // only the check's ping was answered
	pingFailed                      // not even the ping was answered
	defragAnnounced                 // the member has announced a defragmentation on its link
	exitSeen                        // the member has answered a call with "server stopped"
	loopDetected                    // a check or a call has come back to this proxy
	loopExpired                     // timers.LoopBackoff has passed
	fallbacksStarted                // no advertised URL has answered in time
	delisted                        // the new member list lacks the URL, or a fallback is no longer needed
)

// checkable are the states in which a check's result counts. A looping URL may reach a member now and then, through a
// load balancer.
var checkable = []State{Unchecked, Bypassed, Serving, Degraded, Defragmenting, Down}

// transitions has all changes of state. A trigger does nothing in other states.
//
// A check that passes leaves its connection open as the link, which ends when the member stops, crashes or loses its
// leader. A check runs at the start, when the link ends, after a failed ping, when calls fail or are overdue, after another
// endpoint's failure, and with a backoff while the endpoint isn't Serving. Holds, drains and ejections concern calls, and
// change no state.
var transitions = [...]struct {
	from []State
	to   State
}{
	checkPassed:      {checkable, Serving},
	readFailed:       {checkable, Degraded},
	pingFailed:       {checkable, Down},
	defragAnnounced:  {checkable, Defragmenting},
	exitSeen:         {[]State{Serving, Defragmenting}, Degraded},
	loopDetected:     {checkable, Looping},
	loopExpired:      {[]State{Looping}, Down},
	fallbacksStarted: {[]State{Unchecked}, Bypassed},
	delisted:         {append([]State{Looping}, checkable...), Removed},
}

// transition is the only place where a state changes. It reports whether the trigger applies.
func (m *Machine) transition(e *endpoint, t trigger) bool {
	from, to := e.state, transitions[t].to
	if !slices.Contains(transitions[t].from, from) {
		return false
	}
	e.state = to
	switch {
	case from == to, from.isNew(), to == Removed:
		// The member has neither failed nor come back, so it needs no warm-up and no new member list.
	case from == Serving:
		e.servedUntil, e.failedAfter = m.now, ProbeID(m.lastID)
		m.do(RefreshList{}) // the member may have been removed
	case to == Serving:
		e.warmAt = m.now.Add(timers.WarmUp)
		m.do(RefreshList{}) // the member may have come back as a cluster of its own
	}
	return true
}

func (s State) String() string { return states[s].name }

func (s State) rank() rank { return states[s].rank }

// isNew reports whether the first check hasn't ended.
func (s State) isNew() bool { return s == Unchecked || s == Bypassed }

// hasAnswered reports whether a member has answered the last check.
func (s State) hasAnswered() bool { return !s.isNew() && s.rank() > unusable }

// ID identifies an endpoint. It is never used again.
type ID uint64

// endpoint is one client URL of one member.
type endpoint struct {
	id          ID
	member      member.Member
	url         string
	isTLS       bool
	isFallback  bool
	isPreferred bool
	addedAt     time.Time

	state         State
	reason        error     // why it isn't serving; nil while it is new
	warmAt        time.Time // see timers.WarmUp
	servedUntil   time.Time
	failedAfter   ProbeID // probes with higher IDs have begun after servedUntil
	loggedDown    bool
	hasFailedOver bool // see advanceFailover

	facts     Facts
	rtt       rtt
	check     check
	link      *link  // nil unless its last check has passed
	drain     *drain // nil unless its open calls are being ended
	hold      *hold  // nil unless its writes wait for a leader
	ejections []*ejection
	catchUp   catchUp
	lag       lag

	leaderlessSince time.Time // when it first said that it has no leader; zero once it has answered a read
}

func (e *endpoint) belongsTo(m member.Member) bool {
	return e.member.ClusterID == m.ClusterID && e.member.ID == m.ID && e.member.Name == m.Name
}

// name returns the member's name or, if it has none, its ID.
func (e *endpoint) name() string {
	if e.member.Name == "" {
		return e.member.ID.String()
	}
	return e.member.Name
}

func (e *endpoint) String() string { return strings.TrimSpace(e.member.Name + " " + e.url) }

// bestRank returns the highest rank of all endpoints.
func (m *Machine) bestRank() (best rank) {
	for _, e := range m.endpoints {
		best = max(best, e.state.rank())
	}
	return best
}

func (m *Machine) hasQuorum() bool { return m.bestRank() == fullyWorks }

func (m *Machine) anyUsable() bool { return m.bestRank() > unusable }

func (m *Machine) isUsable(e *endpoint) bool { return m.anyUsable() && e.state.rank() == m.bestRank() }
