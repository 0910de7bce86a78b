package promote

import (
	"errors"

	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// Errors returned when an operation can't begin.
var (
	ErrRunning = errors.New("another command is changing this machine's role")
	ErrNotOpen = errors.New("this process is starting or stopping")
)

// ErrLostData means that a member's data is missing. The member must not start with an empty
// directory, because it would forget its votes.
var ErrLostData = errors.New("its data is missing")

// LeftBehindHint says how a member whose cluster was restored without it becomes a proxy.
const LeftBehindHint prose.Text = "stop this service, and start it with --discard-data and with the new cluster's --cluster-id, and the service then keeps the old data"

// Hints for a cluster that has lost its quorum, and for operators who try --force-new-cluster on a promoted member.
const (
	NoQuorumHint        prose.Text = "start the other members; if they are lost, see: `etcdops help no-quorum`"
	ForceNewClusterHint prose.Text = "remove this flag; to bring back a cluster without a quorum, see: `etcdops help no-quorum`"
)

var errInterrupted = errors.New("interrupted")

// PhaseError reports that an operation isn't possible in the current phase.
type PhaseError struct{ Phase Phase }

func (e *PhaseError) Error() string {
	return "this is not possible in the phase " + string(e.Phase)
}

// NoFlagError reports that an update removes a flag that isn't in the journal.
type NoFlagError struct{ Name string }

func (e *NoFlagError) Error() string { return "the member has no flag --" + e.Name + " to remove" }

// HalfwayError reports that a promotion or demotion was interrupted, or can't continue now.
type HalfwayError struct {
	Step string
	Err  error
}

func (e *HalfwayError) Error() string { return DescribeStep(e.Step) + ": " + e.Err.Error() }
func (e *HalfwayError) Unwrap() error { return e.Err }

// halfway returns a *HalfwayError, or nil if err is nil.
func halfway(step string, err error) error {
	if err == nil {
		return nil
	}
	return &HalfwayError{step, err}
}

// UndoneError reports that a promotion or demotion has failed and was undone.
type UndoneError struct {
	Err     error
	Refused bool     // the cluster refused the change, so there was nothing to undo
	Log     etcd.Log // the log settings of the etcd that was started, if any
}

func (e *UndoneError) Error() string { return e.Err.Error() }
func (e *UndoneError) Unwrap() error { return e.Err }
