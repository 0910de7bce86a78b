package discover

import (
	"errors"
	"net/http"
	"strings"
	"syscall"
	"time"

	"etcdops/discover/remote"
)

// Problem is the kind of a member's problem. It decides what an operator is told to do.
type Problem string

// The problems. For others, such as a wrong URL, MemberStatus.Reason says what to do.
const (
	Stopped        Problem = "stopped"         // its machine refuses connections
	NoConnection   Problem = "no_connection"   // its machine doesn't answer
	Hangs          Problem = "hangs"           // its machine accepts connections, but the process doesn't answer
	ItsCertificate Problem = "its_certificate" // we refuse its certificate
	OurCertificate Problem = "our_certificate" // it refuses ours
	NoLeader       Problem = "no_leader"
	Slow           Problem = "slow"         // it has a leader, but doesn't answer a linearizable read in time
	Full           Problem = "full"         // alarm NOSPACE
	Corrupt        Problem = "corrupt"      // alarm CORRUPT
	DataDiffers    Problem = "data_differs" // see markDiffering
)

// connectionProblem returns the problem of a member that can't be asked because of err, or "".
func connectionProblem(err error) Problem {
	switch tls := remote.TLSCause(err); {
	case strings.HasPrefix(tls, "TLS handshake rejected") && strings.Contains(tls, "certificate"):
		return OurCertificate
	case strings.Contains(tls, "certificate"):
		return ItsCertificate
	case errors.Is(err, syscall.ECONNREFUSED):
		return Stopped
	case errors.Is(err, remote.ErrNoConnection), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return NoConnection
	case errors.Is(err, remote.ErrNoResponse), errors.Is(err, remote.ErrNoHandshake):
		return Hangs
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
	if err != nil || earliest.Sub(answered) <= clockTolerance && asked.Sub(latest) <= clockTolerance {
		return 0
	}
	return earliest.Unix() - answered.Unix()
}
