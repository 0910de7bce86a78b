// Package timers lists the durations of the director and of both relays, each with its reason. The only others are
// those that operators set (director.Limits, state.Config.FailureWait), clients' deadlines (policy.WaitLimit), and the
// TCP settings in discover/dial.
package timers

import "time"

// Scaled is a duration that grows with the round-trip time, so that a far member isn't taken for a silent one.
type Scaled struct {
	Base  time.Duration
	Trips time.Duration // the number of round trips
}

// At returns the duration for a member with this round-trip time.
func (s Scaled) At(rtt time.Duration) time.Duration { return s.Base + s.Trips*rtt }

// Overdue is how long a working member needs at most for a call that waits for no event. It is etcd's default election
// timeout. The relays examine their connections at this interval. Nothing waits longer for such an answer if it can do
// without: a renewal, a login, a pause for the open calls, the fallbacks for a first check, or a write's body for 100 Continue.
const Overdue = time.Second

// Calls that take longer than their member has recently needed.
var (
	// MinOverdue is the earliest time at which a call is overdue: more than a heartbeat interval. It is also the least
	// lead that another member must have before clients leave.
	MinOverdue = Scaled{150 * time.Millisecond, 3}
	// MaxReadOverdue is the latest one for a read, unless the member keeps answering slow reads. It leaves time for a
	// second member within a timeout of one second.
	MaxReadOverdue = Scaled{400 * time.Millisecond, 3}
)

// Reviewing such calls.
const (
	// PeakHalfLife is how quickly a member's slowest answer is forgotten.
	PeakHalfLife = 5 * time.Second
	// LatencyTTL is how long slow answers can delay a check, so that a hiccup doesn't hide a quiet proxy's next fault.
	LatencyTTL = time.Minute
	// PasswordHash is the time for a login with etcd's default --bcrypt-cost. It applies until one has been answered.
	PasswordHash = 100 * time.Millisecond
	// MinReviewInterval is how often a relay asks about a call that has just become overdue.
	MinReviewInterval = 50 * time.Millisecond
	// MaxReviewInterval applies to older ones, of which there may be thousands.
	MaxReviewInterval = 200 * time.Millisecond
)

// Slow members.
const (
	// SlowCall is the least delay that is worth a move: more than a sync takes on the disks that etcd recommends.
	SlowCall = 20 * time.Millisecond
	// SlowPeriod is how long a member must have been slow to lose its clients, and how long they avoid it after a stall.
	SlowPeriod = 10 * time.Second
	// RaceInterval is the least time between two comparisons of the members' speed.
	RaceInterval = time.Second
)

// Timeouts of probes. A probe on a new connection needs up to six round trips.
var (
	// CheckTimeout applies while no other member answers either, and at a drained one. It is etcd's own allowance for a slow disk.
	CheckTimeout = Scaled{5 * time.Second, 6}
	// PromptOnLink is the timeout for an answer on an open connection, including the member's own trip to the leader.
	PromptOnLink = Scaled{Overdue, 3}
	// PromptOnNewConn is the same for a new connection.
	PromptOnNewConn = Scaled{Overdue, 6}
	// SlowProbe is when a probe takes longer than usual, so that it is worth asking the other members, too.
	SlowProbe = Scaled{100 * time.Millisecond, 2}
	// SilentLink is when a probe also tries a new connection. Linux has retransmitted a lost packet by then.
	SilentLink = Scaled{250 * time.Millisecond, 2}
)

// Intervals of probes.
const (
	// PingInterval applies to serving members while the proxy has clients: watchers don't notice a frozen process.
	PingInterval = 45 * time.Second
	// UserLookupInterval limits the log entries that calls without a token cause at an old member: see state/cert_user.go.
	UserLookupInterval = 2 * time.Second
	// UserLookupLasts is for how long a user who has just got a role can go unnoticed. It exceeds the interval, so that the
	// calls of a busy proxy don't wait for the next lookup.
	UserLookupLasts = UserLookupInterval + Overdue
	// RequestedCheckInterval limits the linearizable reads that failing calls cause, unless FailureWait is shorter.
	RequestedCheckInterval = 5 * time.Second
	// MinCheckBackoff keeps a FailureWait of 0 from checking a failed member continuously.
	MinCheckBackoff = 100 * time.Millisecond
	// MaxCheckBackoff, with its jitter, finds a member within 30 s of its return.
	MaxCheckBackoff = 20 * time.Second
	// LoopBackoff is long because only an operator can fix a URL that leads back to the proxy.
	LoopBackoff = 5 * time.Minute
	// CertificateWarning is when a certificate counts as expiring, as in docs/alerts.yml.
	CertificateWarning = 30 * 24 * time.Hour
	// CertificateInterval is the time between two handshakes that look for its renewal, which ends that alert.
	CertificateInterval = time.Hour
	// LeaderLossLag is how long a link may stay open after its member has lost the leader: three long election timeouts.
	LeaderLossLag = 15 * time.Second
)

// Choosing a member.
const (
	// FirstChecks is how long a new proxy waits for all members, so that its clients don't all get the quickest one.
	FirstChecks = 200 * time.Millisecond
	// NearRTT is more than the round trips within one site differ, also between zones.
	NearRTT = 10 * time.Millisecond
	// RTTPeriod is the time for one sample of the round trip. Probes in quick succession are equally delayed.
	RTTPeriod = 6 * time.Second
	// RemeasureInterval replaces PingInterval while a member seems far, to find out soon whether it was only busy.
	RemeasureInterval = time.Second
	// WarmUp is how long a member must have served again before clients return, so that a flapping one moves nobody.
	WarmUp = time.Minute
	// ClientIdle is how long a client must have been idle before it is moved only to spread the load.
	ClientIdle = 5 * time.Second
	// TokenTTL is etcd's default for simple tokens, which only the member that receives them renews (auth/simple_token.go).
	TokenTTL = 5 * time.Minute
	// NewToken is how long after its first use all members still accept one, even with a much shorter --auth-token-ttl.
	NewToken = 2 * time.Second
)

// Ejecting a member for one kind of call, or because it is slow.
const (
	// ClientTimeout is how long a client must have waited before its leaving counts against the member.
	ClientTimeout = 500 * time.Millisecond
	// MinEjection doubles while the calls still fail, because each new trial costs a client's call.
	MinEjection = time.Minute
	// MaxEjection ends that doubling. It is also how long a single failure is remembered.
	MaxEjection = 16 * time.Minute
	// ShortEjection applies if a new trial harms no client: the proxy sends its own keep-alive, or can retry the call.
	ShortEjection = 10 * time.Second
)

// Calls that wait or are retried.
const (
	// NoMemberWait is how long a read waits for any member. Otherwise, clientv3 would retry it for that time, and log
	// 100 failures (client/v3/options.go).
	NoMemberWait = 2500 * time.Millisecond
	// RedialBackoff is the time between two attempts to connect to a member that is down, for all calls together. A
	// call that has waited for long asks less often, but at least once per Overdue.
	RedialBackoff = 250 * time.Millisecond
	// MaxHold limits a hold, and the waiting of a write without a deadline: enough for an election timeout of 5 s.
	MaxHold = 15 * time.Second
	// RetryBackoff precedes the first retry after a member's error. It doubles: an overloaded leader drops proposals, too.
	RetryBackoff = 25 * time.Millisecond
	// RetryLimit is enough for a hand-over to a successor that doesn't respond, which takes an election timeout.
	RetryLimit = 2500 * time.Millisecond
	// FailFastRetryLimit replaces it for clients that have asked to fail while there is no leader.
	FailFastRetryLimit = 390 * time.Millisecond
	// RetryCooldown follows retries that didn't help. clientv3 tries a read 100 times, and the backoffs would add up.
	RetryCooldown = time.Second
	// SendLag is the time for a call that has just got its member to be sent, and so to count as open.
	SendLag = 5 * time.Millisecond
)

// The leader check before a write.
const (
	// MinLeaderSeenTTL is how long an answer at least shows that a member has a leader. If that one dies, the writes of
	// this time are lost.
	MinLeaderSeenTTL = 10 * time.Millisecond
	// CheapLeaderCheck is what the check may always add to a write. It is also the timeout of an inline check.
	CheapLeaderCheck = 10 * time.Millisecond
	// MaxLeaderCheck is what it may add to a write that takes at least as long itself.
	MaxLeaderCheck = 50 * time.Millisecond
)

// Finding out about the leader.
var (
	// NoLeaderInterval is how often a member that answers no read is asked whether it has a leader: once a heartbeat.
	NoLeaderInterval = Scaled{100 * time.Millisecond, 1}
	// OpenWritesWait is how long the proxy delays a stopping member for the writes that members have.
	OpenWritesWait = Scaled{200 * time.Millisecond, 4}
	// FirstWriteWait is how long it delays that member for a new write, whose probe sees the term before the hand-over.
	FirstWriteWait = Scaled{50 * time.Millisecond, 2}
	// HandOver is how long writes then wait. A longer wait means that another client delays the leader, which still works.
	HandOver = Scaled{500 * time.Millisecond, 4}
	// DemotionHandOver replaces it in a leader's demotion, which doesn't wait for the clients at its last URL.
	DemotionHandOver = Scaled{1500 * time.Millisecond, 4}
)

// A member that stops.
const (
	// LateHandOver is how long etcd waits for the streams of clients that use no proxy: 5 s and two election timeouts.
	LateHandOver = 7 * time.Second
	// MinLeaderBackoff is the first interval at which the proxy asks who leads. A hand-over takes a few milliseconds.
	MinLeaderBackoff = 5 * time.Millisecond
	// MaxLeaderBackoff ends the doubling of that interval.
	MaxLeaderBackoff = 40 * time.Millisecond
	// ClientLinger is how long the proxy watches for stops after its last client, because scripts connect for each request.
	ClientLinger = time.Minute
)

// Open calls at a silent member.
const (
	// KeepAlive is how long a member may be silent while clients wait there, before the proxy tests it.
	KeepAlive = 10 * time.Second
	// KeepAliveTimeout is the time for the answer, and for a write's acknowledgement in TCP. Both values are typical of clientv3's users.
	KeepAliveTimeout = 3 * time.Second
	// ResumableDrain lets watches outlast a short pause, because a compaction may keep their clients from resuming them.
	ResumableDrain = 5 * time.Second
	// PinnedDrain ends the calls that nobody resumes just when a direct client with PINGs would.
	PinnedDrain = KeepAlive + KeepAliveTimeout
	// PingOverdue is how long an HTTP/2 connection may owe an answer before it gets a PING, and then no new calls.
	PingOverdue = 500 * time.Millisecond
	// SilenceInterval is how often such a connection is examined: the answer may wait unread in its socket.
	SilenceInterval = 250 * time.Millisecond
)

// TokenPause returns how long a renewal with a simple token stays there. Clients renew after a third of the TTL, and
// clientv3 needs the last seconds to get another member's refusal, log in, and renew on a new stream.
func TokenPause(ttlSeconds int64) time.Duration {
	third := time.Duration(ttlSeconds) * time.Second / 3
	return max(third, 2*third-2500*time.Millisecond)
}

// NewLogin is how much longer those three steps take with far members. Each may need a new connection.
var NewLogin = Scaled{0, 9}

// Connections to members.
const (
	// Handshake limits a TLS handshake, as in etcd's proxy. Without a DialTimeout, it also limits the wait for SETTINGS.
	Handshake = 10 * time.Second
	// CloseReason is the time to learn why a connection has ended: from a TLS alert, or from a new connection's refusal.
	CloseReason = 100 * time.Millisecond
	// IdleMemberConn is how long an unused HTTP/1.1 connection stays open, as in etcd's proxy.
	IdleMemberConn = 90 * time.Second
	// LongSilence is less than load balancers let a connection be idle. If one ends after that, its error names this cause.
	LongSilence = 3 * time.Second
)

// Connections from clients.
const (
	// SlowRequest is when the HTTP/1.1 relay begins to watch a request's client. Doing that at once would cost CPU.
	SlowRequest = 100 * time.Millisecond
	// CloseLinger is how long it reads before it closes a connection: unread data would cause a reset, and lose the response.
	CloseLinger = 500 * time.Millisecond
	// GoAwayLinger is how long an HTTP/2 peer gets to read a GOAWAY in a drain, or after a protocol error.
	GoAwayLinger = time.Second
	// StalledClient is how long an HTTP/2 client may read nothing, or ignore a GOAWAY, before it loses its connection.
	StalledClient = 10 * time.Second
	// LimitLogInterval keeps a client that stays at its limit of streams from filling the log.
	LimitLogInterval = time.Minute
)
