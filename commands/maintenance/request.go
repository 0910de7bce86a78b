// Package maintenance makes the calls of a defragmentation, a backup, an undeletion and the write probe of a check, each at
// one certain member.
// Start with [Direct].
//
// Requests and answers are plain data, so that an agent can make the calls for a command that lacks its TLS files.
// The package decides nothing: see commands/defrag.
package maintenance

import (
	"context"
	"errors"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// Caller sends requests to members.
type Caller interface {
	Call(ctx context.Context, r Request) (Answer, error)
}

// Operation is what a member is asked to do.
type Operation string

// The operations, and the fields of Request that they use.
const (
	Check       Operation = "check"        // fails if Defragment would, because of the URL or the user
	Compact     Operation = "compact"      // Revision; it returns when this member has deleted the history
	Defragment  Operation = "defragment"   // MayLead
	MoveLeader  Operation = "move_leader"  // Successor
	Disarm      Operation = "disarm"       // all alarms NOSPACE, and no others
	ProbeWrites Operation = "probe_writes" // see health.WriteProbe
	GrantLease  Operation = "grant_lease"  // Lease and TTL
	RenewLease  Operation = "renew_lease"  // Lease
	RevokeLease Operation = "revoke_lease" // Lease
	ReadLease   Operation = "read_lease"   // Lease
	Snapshot    Operation = "snapshot"     // only for Direct.Snapshot
	Transact    Operation = "transact"     // only for Direct.OpenKV
)

// Request is an operation for one member. It fails if another member answers at the URL.
type Request struct {
	Operation Operation          `json:"operation"`
	ClusterID member.ClusterID   `json:"cluster_id"`
	Member    member.MemberID    `json:"member"`
	URL       string             `json:"url"`
	User      remote.Credentials `json:"user"`

	Revision   int64           `json:"revision,omitempty"`
	MayLead    bool            `json:"may_lead,omitempty"` // a leader is defragmented too, instead of ErrLeads
	Successor  member.MemberID `json:"successor,omitempty"`
	ByDeletion bool            `json:"-"` // ProbeWrites doesn't try to list the alarms
	Lease      int64           `json:"lease,omitempty"`
	TTL        time.Duration   `json:"ttl,omitempty"`
}

// Answer is the result of a request.
type Answer struct {
	Size int64         `json:"size,omitempty"` // the file's size after Defragment, in bytes; 0 = unknown
	Took time.Duration `json:"took,omitempty"` // the duration of Defragment

	Failure string `json:"failure,omitempty"` // why ProbeWrites has failed, or ""

	Exists bool          `json:"exists,omitempty"` // ReadLease has found the lease
	TTL    time.Duration `json:"ttl,omitempty"`    // the time that the lease has left
}

// The errors that callers tell apart, in addition to those of etcd.
var (
	ErrLeads    = errors.New("it has become the leader")
	ErrBalanced = errors.New("a proxy or a load balancer answers at its URL, and may choose another member")
	ErrNotRoot  = errors.New("auth is enabled, so this needs a user with the root role")
	ErrStalled  = errors.New("it has sent no data for a minute")
)

// Timeout returns the time limit of an operation. etcd would go on compacting or defragmenting after a timeout,
// so these two may take as long as the member answers PINGs.
func (o Operation) Timeout() time.Duration {
	if o == Compact || o == Defragment {
		return 24 * time.Hour
	}
	return callTimeout
}

const (
	callTimeout  = 30 * time.Second
	stallTimeout = time.Minute     // see ErrStalled
	probeTimeout = 5 * time.Second // after this time, etcdctl gives up a write
)
