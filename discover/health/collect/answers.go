package collect

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/dial"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// This file turns a member's answers, and the errors in their place, into the fields of its row.

// newRow returns what the member list says about a member.
func newRow(m member.Member) health.Row { return health.RowsOf([]member.Member{m})[0] }

// knownID returns the member's ID, which is in its answers even if auth hides the member list.
func knownID(r *health.Row) member.MemberID { return cmp.Or(r.ID, r.AnsweredBy) }

// fill adds a member's status to the result of its read.
func fill(r *health.Row, status *clientv3.StatusResponse) {
	r.Leader, r.LeaderID, r.Version = status.Leader == status.Header.GetMemberId(), member.MemberID(status.Leader), status.Version
	r.DBSize, r.DBInUse, r.DBQuota = status.DbSize, status.DbSizeInUse, status.DbSizeQuota
	r.Revision = status.Header.GetRevision()
	r.RaftTerm, r.RaftIndex, r.RaftAppliedIndex = status.RaftTerm, status.RaftIndex, status.RaftAppliedIndex
	r.Alarms, r.Downgrading = remote.ParseAlarms(status.Errors), status.DowngradeInfo.GetEnabled()
	switch {
	case status.Leader == 0:
		r.Status, r.Serves = member.Unhealthy, false
		r.Problem, r.Reason = health.NoLeader, health.WhyNoLeader
	case r.Serves && len(status.Errors) > 0:
		r.Status, r.Serves = member.Unhealthy, len(status.Errors) == len(r.Alarms)
		r.Problem, r.Reason = describeErrors(status.Errors)
	}
}

// describeErrors returns the problem in the errors of a status response.
func describeErrors(errors []string) (problem health.Code, reason string) {
	var reasons []string
	for _, text := range errors {
		switch {
		case strings.Contains(text, remote.AlarmNoSpace):
			problem, text = cmp.Or(problem, health.Full), "alarm NOSPACE: the database has reached its space quota"
		case strings.Contains(text, remote.AlarmCorrupt):
			problem, text = health.Corrupt, "alarm CORRUPT: members have different data"
		}
		if text = remote.Excerpt(text); !slices.Contains(reasons, text) { // each member may have raised the alarm
			reasons = append(reasons, text)
		}
	}
	return problem, strings.Join(reasons, "; ")
}

// connectionProblem returns the problem of a member that can't be asked because of err, or "".
func connectionProblem(err error) health.Code {
	switch {
	case err == nil: // without an error, there is no problem
	case errors.As(err, new(*net.DNSError)):
		return health.NoAddress
	case remote.RefusesOurCertificate(err):
		return health.OurCertificate
	case remote.HasBadCertificate(err):
		return health.ItsCertificate
	case errors.Is(err, syscall.ECONNREFUSED):
		return health.Stopped
	case errors.Is(err, remote.ErrNoConnection), errors.Is(err, dial.ErrNotNear), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return health.NoConnection
	case errors.Is(err, remote.ErrNoResponse), errors.Is(err, remote.ErrNoHandshake):
		return health.Hangs
	}
	return ""
}

// clockTolerance is the difference at which etcd warns about another member's clock
// (server/etcdserver/api/rafthttp/probing_status.go).
const clockTolerance = time.Second

// clockOffset returns how many seconds a member's clock is ahead of ours, from the Date of a response that
// was made between two of our times. It returns 0 unless the difference is certainly above clockTolerance.
func clockOffset(header http.Header, asked, answered time.Time) int64 {
	earliest, err := http.ParseTime(header.Get("Date"))
	latest := earliest.Add(time.Second) // Date has no fractions
	if err != nil || (earliest.Sub(answered) <= clockTolerance && asked.Sub(latest) <= clockTolerance) {
		return 0
	}
	return earliest.Unix() - answered.Unix()
}
