package advice

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/member"
)

// The members aren't asked at the same moment, so their indexes may differ by this many entries.
const (
	// With more, etcd refuses new writes at that member (server/etcdserver/v3_server.go, maxGapBetweenApplyAndCommitIndex).
	mostBehind = 5000
	// With a full database, no read confirms that a member has the data, but the log grows slowly.
	mostBehindIfFull = 100
)

// Stop is the answer to "proxy members --may-stop".
type Stop struct {
	Name        string   `json:"name"`
	MayStop     bool     `json:"may_stop"`
	Reason      string   `json:"reason"`
	PreventedBy []string `json:"prevented_by"` // names of members; empty if the cluster is too small
}

// MayStop decides whether one of the members may stop: that needs a quorum of other voters that have all the data.
func MayStop(all discover.Members, m discover.MemberStatus) Stop {
	stop := Stop{Name: m.Name, PreventedBy: []string{}}
	if m.Role == discover.RoleLearner {
		stop.MayStop, stop.Reason = true, "it is a learner, and the cluster doesn't need it for a quorum"
		return stop
	}
	var ready discover.Members
	var unready, reasons []string
	for _, other := range all.Voters() {
		switch why := whyNotReady(other, all.Leader()); {
		case other.ID == m.ID:
		case why == "":
			ready = append(ready, other)
		default:
			unready, reasons = append(unready, other.Name), append(reasons, other.Name+" "+why)
		}
	}
	switch h := discover.Health(all); {
	case h.Voters-1 < h.Quorum():
		stop.Reason = fmt.Sprintf("a cluster of %s has no quorum without it", english.Plural(h.Voters, "voter", ""))
	case len(ready) < h.Quorum():
		stop.Reason, stop.PreventedBy = strings.Join(reasons, "; "), unready
	default:
		are := " are healthy and have"
		if h.Alarm != "" {
			are = " have a leader and"
		}
		stop.MayStop, stop.Reason = true, ready.Names("and")+are+" all the data"
		if len(reasons) > 0 {
			stop.Reason += ". But " + strings.Join(reasons, "; ")
		}
		if m.Leader {
			stop.Reason += ". " + m.Name + " is the leader: if several must stop, stop it last"
		}
	}
	return stop
}

// whyNotReady returns why the cluster can't rely on a voter, or "". A healthy member has served a linearizable
// read, for which it needs all the data. A full database doesn't count, because a restart with a higher quota fixes it.
func whyNotReady(m discover.MemberStatus, leader *discover.MemberStatus) string {
	behind := int64(0)
	if leader != nil && m.RaftAppliedIndex != 0 {
		behind = int64(leader.RaftIndex) - int64(m.RaftAppliedIndex)
	}
	switch {
	case behind > mostBehind, behind > 0 && m.Problem == discover.Slow, behind > mostBehindIfFull && m.Problem == discover.Full:
		return "is " + console.Counted(behind, "entry") + " behind"
	case m.Problem == discover.DataDiffers:
		return "has other data than the rest"
	case m.PeerLink == discover.LinkDown:
		return "is cut off: the leader can't reach it"
	case m.Status == member.Healthy, m.Problem == discover.Full && leader != nil:
		return ""
	}
	return fmt.Sprintf("is %s (%s)", m.Status, cmp.Or(m.Reason, m.Why))
}
