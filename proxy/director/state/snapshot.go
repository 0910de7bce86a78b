package state

import (
	"cmp"
	"slices"
	"time"

	"etcdops/discover/access"
	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
	"etcdops/proxy/stats"
)

// Snapshot is all that requests and reports know about the members. It is never changed.
type Snapshot struct {
	Summary
	// Generation changes when clients may be better off at another member, so that each session chooses again.
	Generation uint64
	Endpoints  []*Status // the listed endpoints, in shuffled order

	holds    []Hold // the holds that apply, oldest first
	failures []failure
	members  []member.Member
	prefer   Preference
}

// Summary is the part of a snapshot that isn't about one endpoint.
type Summary struct {
	ListVersion uint64 // counts the updates; after each one, idle sessions choose again
	Health      member.Tally
	AnyUsable   bool
	HasQuorum   bool // an endpoint is Serving
	// HasOneVoter means that the cluster's own member list has one voter. A list that was made from the given endpoints
	// doesn't count; it has no peer URLs.
	HasOneVoter  bool
	IsOverBudget bool // see budget.go; each call is then worth a Tick
	UsesFallback bool // a member answers at a fallback, and none at an advertised URL
	// IsFallbackUndecided means that the first calls would wait at one silent URL after another.
	IsFallbackUndecided bool
	// Answers say which members ask for our certificate, so that clients get in with that instead of their own.
	Answers access.Answers

	IsPaused        bool
	IsQuiet         bool // the proxy is paused, and members have no open calls
	AwaitsOpenCalls bool // the end of an endpoint's last open call or write is worth a Tick
	ExpectsCalls    bool // if not, a new session is worth a Tick

	CatchUps  uint64 // the number of the latest catch-up read that has begun
	Defrag    Defrag
	raceAbove [stats.Write + 1]time.Duration // see AwaitsSlowCall
	// LastStop is the hold for the latest stop, even if it is over. Its cause may have changed while a write was asleep.
	LastStop Hold
}

// Status is an endpoint in a snapshot.
type Status struct {
	Routing
	Facts
	Progress
	Link       ProbeID
	Reason     error      // why it isn't serving, or nil
	LogsReads  bool       // see Result.IsLogged
	LeaderRead LeaderRead // see Result.Read

	isChecking      bool
	isPingWanted    bool
	isLookingUp     bool
	othersServe     bool
	pingRequestedAt time.Time
	lastLoss        loss
	label           string // the name in Route: the member's name, or a fallback's URL
	warmAt          time.Time
	servedUntil     time.Time
}

// Routing is the part of a status whose change begins a new generation.
type Routing struct {
	ID       ID
	MemberID member.MemberID
	State    State
	IsUsable bool // it may get new calls: no other endpoint has a higher rank
	// IsRechecking means that an outage of all members has ended, and this endpoint's check hasn't. The endpoint is
	// probably about to serve, so clients with a token wait for it.
	IsRechecking bool
	// IsStalled means that the member owes a check's read, well after another member has answered.
	IsStalled bool
	RTT       time.Duration // 0 if it is unknown

	isRTTUncertain bool
	isPreferred    bool
	isWarm         bool
	isSlow         bool
}

var removedStatus = &Status{}

// Find returns an endpoint's status. If it isn't listed, its state is Removed, and nothing else is known.
func (s *Snapshot) Find(id ID) *Status {
	for _, e := range s.Endpoints {
		if e.ID == id {
			return e
		}
	}
	return removedStatus
}

// OthersServe reports whether the endpoint isn't serving, and the usable ones are: see Machine.othersServe.
func (s *Snapshot) OthersServe(e *Status) bool {
	return e.othersServe || (e.State == Removed && s.HasQuorum)
}

// AllChecked reports whether the first check of each endpoint has ended.
func (s *Snapshot) AllChecked() bool {
	return !slices.ContainsFunc(s.Endpoints, func(e *Status) bool { return e.State.isNew() })
}

// updateSnapshot replaces the snapshot if anything in it has changed.
func (m *Machine) updateSnapshot() {
	old := m.snapshot
	s := &Snapshot{Summary: m.summary(), Generation: old.Generation, members: m.members, prefer: m.config.Prefer}
	for _, e := range m.endpoints {
		s.Endpoints = append(s.Endpoints, m.status(e))
		for _, j := range e.ejections {
			s.failures = append(s.failures, j.failure)
		}
	}
	for _, h := range m.holds() {
		s.holds = append(s.holds, h.Hold)
	}
	slices.SortFunc(s.holds, func(a, b Hold) int { return cmp.Compare(a.ID, b.ID) })

	sameRouting := func(a, b *Status) bool { return a.Routing == b.Routing && a.IsLocal == b.IsLocal }
	same := func(a, b *Status) bool { return *a == *b }
	switch {
	case s.ListVersion != old.ListVersion, !slices.EqualFunc(s.Endpoints, old.Endpoints, sameRouting), !sameEjections(s.failures, old.failures):
		s.Generation++
	case s.Summary == old.Summary && slices.EqualFunc(s.Endpoints, old.Endpoints, same) &&
		slices.Equal(s.holds, old.holds) && slices.Equal(s.failures, old.failures):
		return
	}
	m.snapshot = s
}

func (m *Machine) summary() Summary {
	isPaused := !m.pausedAt.IsZero()
	s := Summary{
		ListVersion: m.listVersion, Health: m.tally(), AnyUsable: m.anyUsable(), HasQuorum: m.hasQuorum(),
		UsesFallback: m.usesFallback(), IsFallbackUndecided: m.isFallbackUndecided(),
		HasOneVoter: len(m.members) == 1 && len(m.members[0].PeerURLs) > 0, IsOverBudget: m.isOverBudget(),
		Answers:         m.answers(),
		IsPaused:        isPaused,
		IsQuiet:         isPaused && m.dueOrWake(m.pausedAt.Add(timers.SendLag)) && m.total().OpenCalls == 0,
		AwaitsOpenCalls: isPaused || m.delaysMember(),
		ExpectsCalls:    m.expectsCalls(), CatchUps: m.catchUps, Defrag: m.defrag.Defrag, raceAbove: m.raceThresholds(),
	}
	if m.lastStop != nil {
		s.LastStop = m.lastStop.Hold
	}
	return s
}

func (m *Machine) status(e *endpoint) *Status {
	s := &Status{
		Routing: Routing{
			ID: e.id, MemberID: e.member.ID, State: e.state, IsUsable: m.isUsable(e),
			IsRechecking: e.isRechecking(), RTT: e.rtt.estimate(), isRTTUncertain: e.rtt.isUncertain(),
			isPreferred: e.isPreferred, isWarm: m.dueOrWake(e.warmAt), IsStalled: e.isStalled(), isSlow: e.lag.isSlow(),
		},
		Facts: e.facts, Progress: e.catchUp.Progress, Link: e.linkID(), isChecking: e.check.probe != 0, lastLoss: e.lag.last,
		Reason: e.reason, label: e.name(), warmAt: e.warmAt, servedUntil: e.servedUntil, othersServe: m.othersServe(e),
	}
	if e.link != nil {
		s.isPingWanted, s.isLookingUp = e.link.isPingWanted, e.link.userLookup != 0
		s.pingRequestedAt, s.LogsReads, s.LeaderRead = e.link.requestedAt, e.link.logsReads, e.link.leaderRead
	}
	if e.isFallback { // any member may answer there
		s.label = e.url
	}
	return s
}
