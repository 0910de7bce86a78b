package stats

import (
	"math/bits"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/proxy/policy"
)

// Timed is the kind of request under which a member's latency is counted.
type Timed uint8

// The kinds. Only requests for keys and leases are timed: the others wait for an event, or are slow at every member.
const (
	Untimed Timed = iota
	Read
	Write
)

// String returns the kind's name as a label.
func (t Timed) String() string { return [...]string{"", "read", "write"}[t] }

var timed = func() (t [policy.NumCalls]Timed) {
	t[policy.CallOf(etcdserverpb.KV_Range_FullMethodName)] = Read
	t[policy.CallOf(etcdserverpb.KV_DeleteRange_FullMethodName)] = Write
	t[policy.CallOf(etcdserverpb.Lease_LeaseRevoke_FullMethodName)] = Write
	t[put], t[grant], t[txn] = Write, Write, Write
	return t
}()

// TimedCall returns the kind of a call of the v3 API. A Txn counts as a write, even if it only reads.
func TimedCall(call policy.Call) Timed { return timed[call] }

// TimedV2 returns the kind of a request of the v2 API that isn't a long poll.
func TimedV2(method, path string) Timed {
	switch {
	case !strings.HasPrefix(path, V2Keys):
		return Untimed
	case method == http.MethodGet || method == http.MethodHead:
		return Read
	}
	return Write
}

// The upper bounds of a Histogram's buckets double from FirstBucket to about 8 s.
const (
	FirstBucket = 500 * time.Microsecond
	NumBuckets  = 15
)

// Histogram counts durations.
type Histogram struct {
	Buckets [NumBuckets + 1]atomic.Int64 // not cumulative; the last one has no upper bound
	Sum     atomic.Int64                 // the total of all durations, in nanoseconds
}

// Latency contains how long one member has taken to begin its responses, for Read and Write.
type Latency [Write + 1]Histogram

// Add counts a request, unless it is Untimed.
func (l *Latency) Add(kind Timed, d time.Duration) {
	if kind != Untimed {
		l[kind].Buckets[min(bits.Len64(uint64(max(d-1, 0)/FirstBucket)), NumBuckets)].Add(1)
		l[kind].Sum.Add(int64(d))
	}
}
