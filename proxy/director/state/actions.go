package state

import (
	"log/slog"
	"time"

	"etcdops/discover/member"
)

// Event is something that a probe, a call or the proxy reports. Each type is declared beside its mechanism.
type Event interface{ apply(*Machine) }

// Tick only lets time pass, and shows the machine the current Usage.
type Tick struct{}

func (Tick) apply(*Machine) {}

// Usage has the counters that successful requests change instead of sending events. The snapshot says when a change is
// worth a Tick: see ExpectsCalls, AwaitsOpenCalls, IsOverBudget and Hold.IsLeaderCheck.
type Usage struct {
	Sessions    int64
	LastSession time.Time // when one last ended
	OpenCalls   int64     // sent and unanswered, without those that wait for an event
	OpenWrites  int64     // the part of them that needs a leader
	Sent        uint64    // such calls, in total
	Stored      uint64    // successful writes, in total
	InlineReads uint64    // leader checks that a relay has made, in total
	// UsualDelay is how long an answer may take before that is unusual for the member, judging by its recent writes.
	UsualDelay time.Duration
	// RecentRead and RecentWrite are the latency of the latest such call, or the usual one if that is longer.
	RecentRead, RecentWrite time.Duration
}

// total returns the sum of the endpoints' usage, with the longest latencies.
func (m *Machine) total() (sum Usage) {
	for _, u := range m.usage {
		sum.Sessions += u.Sessions
		sum.OpenCalls += u.OpenCalls
		sum.OpenWrites += u.OpenWrites
		sum.RecentRead, sum.RecentWrite = max(sum.RecentRead, u.RecentRead), max(sum.RecentWrite, u.RecentWrite)
		sum.LastSession = member.Later(sum.LastSession, u.LastSession)
	}
	return sum
}

// Action is something that the machine's owner must do: start a Probe, or one of the following.
type Action interface{ isAction() }

type (
	// CancelProbe ends a probe, or closes a link. A probe with a Cause fails with that error.
	CancelProbe struct {
		ID    ProbeID
		Cause error
	}
	// AddEndpoint introduces an ID. The URL is valid.
	AddEndpoint struct {
		Endpoint   ID
		Member     member.Member
		URL        string
		IsFallback bool
	}
	// RemoveEndpoint tells the relays that an endpoint gets no more requests.
	RemoveEndpoint struct{ Endpoint ID }
	// ForgetEndpoint follows when no later action will name the endpoint.
	ForgetEndpoint struct{ Endpoint ID }
	// DrainCalls makes the relays end the endpoint's calls of this class and of lower ones.
	DrainCalls struct {
		Endpoint ID
		Class    DrainClass
		Cause    error
	}
	// ReleaseMember makes the relays end the streams for which a stopping member waits.
	ReleaseMember struct{ Endpoint ID }
	// EndExposedWatches makes the relays end the watch streams on which new watches would get the user in our certificate.
	EndExposedWatches struct{ Endpoint ID }
	// ProbeConnections makes the relays test or close the connections that have been silent since that time.
	ProbeConnections struct{ Since time.Time }
	// RefreshList asks for a new member list.
	RefreshList struct{}
	// Record adds to the evidence for "since when" in the status.
	Record struct {
		Endpoint    ID
		Observation Observation
		At          time.Time
	}
	// RecordRead reports that the member has just answered a linearizable read of the proxy.
	RecordRead struct {
		Endpoint ID
		Took     time.Duration
	}
	// Log writes a line to the log.
	Log struct {
		Level   slog.Level
		Message string
		Args    []any
	}
)

func (Probe) isAction()             {}
func (CancelProbe) isAction()       {}
func (AddEndpoint) isAction()       {}
func (RemoveEndpoint) isAction()    {}
func (ForgetEndpoint) isAction()    {}
func (DrainCalls) isAction()        {}
func (ReleaseMember) isAction()     {}
func (EndExposedWatches) isAction() {}
func (ProbeConnections) isAction()  {}
func (RefreshList) isAction()       {}
func (Record) isAction()            {}
func (RecordRead) isAction()        {}
func (Log) isAction()               {}

// Observation is what a Record says.
type Observation string

// The observations.
const (
	SawServing  Observation = "serving"
	SawOpenLink Observation = "open link" // a frozen member keeps its link, too, so this doesn't end an outage
	SawFailure  Observation = "failure"
	SawOutage   Observation = "outage" // no member serves
)
