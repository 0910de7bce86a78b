package member

import (
	"slices"
	"strings"
	"time"
)

// Route says which members a proxy's new clients get.
type Route struct {
	Members []string  `json:"members"`
	Why     Why       `json:"why"`
	Others  []Standby `json:"others,omitempty"`  // the other members that can serve as well
	Unknown []string  `json:"unknown,omitempty"` // the names in --prefer that no voter has
}

// Standby is a member that gets no new clients while a better one serves.
type Standby struct {
	Name string `json:"name"`
	Why  Why    `json:"why"` // why other members are preferred
	// Clients is the number of clients that are still at this member. All JSON and v2 clients count as one.
	Clients   int64   `json:"clients"`
	RoundTrip float64 `json:"round_trip_seconds,omitempty"` // the round-trip time to the member; only for Near
	ReturnIn  float64 `json:"return_in_seconds,omitempty"`  // the time until the member gets new clients again; only for JustBack

	// For Slow: the time for the same linearizable read at this member, and at the others.
	Read          float64 `json:"read_seconds,omitempty"`
	ReadElsewhere float64 `json:"read_elsewhere_seconds,omitempty"`
}

// Why is the reason for a Route.
type Why string

// The reasons, from the weakest to the strongest.
const (
	Equal    Why = "equal"     // no member is better than another
	JustBack Why = "just_back" // a better member hasn't served for a minute yet
	Slow     Why = "slow"      // another member takes much longer
	Near     Why = "near"
	Local    Why = "local"  // the member is on this machine
	Named    Why = "named"  // by --prefer
	Newest   Why = "newest" // there is no quorum, and the member has the newest data
)

// Add adds a member to Others, once for all its URLs. The strongest reason becomes the route's.
func (r *Route) Add(other Standby) {
	order := []Why{Equal, JustBack, Slow, Near, Local, Named, Newest}
	r.Why = order[max(slices.Index(order, r.Why), slices.Index(order, other.Why))]
	if i := slices.IndexFunc(r.Others, func(s Standby) bool { return s.Name == other.Name }); i >= 0 {
		r.Others[i].Clients += other.Clients
	} else {
		r.Others = append(r.Others, other)
	}
}

// NoCheck is why a proxy sends writes to a member without checking first that it has a leader.
type NoCheck string

// The reasons.
const (
	OneVoter  NoCheck = "one_voter"  // it can't lose its leader
	Skipped   NoCheck = "skipped"    // by --skip-leader-check
	LogsReads NoCheck = "logs_reads" // it would log an error for each check
	Far       NoCheck = "far"        // the round trip to it takes too long
	SlowReads NoCheck = "slow_reads" // its linearizable reads take too long
)

// FailingCall is a kind of call that has failed at one member for a proxy's clients, and works at another.
type FailingCall struct {
	API     string    `json:"api"`            // "grpc", "json", "v2" or "other"
	Call    string    `json:"call,omitempty"` // the service and the method; only for gRPC and JSON
	Failure Failure   `json:"failure"`
	Since   time.Time `json:"since"`
}

// String names the call for people.
func (c FailingCall) String() string {
	_, method, _ := strings.Cut(c.Call, "/")
	switch {
	case c.API == "grpc":
		return method
	case c.API == "v2":
		return "the v2 API"
	case method == "":
		return "HTTP"
	}
	return method + " in JSON"
}

// Failure is how a call fails.
type Failure string

// The failures.
const (
	NoAnswer Failure = "no_answer"
	Errors   Failure = "errors"
	NoAPI    Failure = "no_api"    // the member has no JSON gateway, or no v2 API
	OnlyGRPC Failure = "only_grpc" // it serves no HTTP at its client URL
)
