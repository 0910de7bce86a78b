package console

import (
	"errors"
	"os"
)

// Reason tells programs why a command has failed. docs/reference/json.md explains the values.
type Reason string

// The reasons. Those of the first group are the names of the exit codes, and the others are more exact.
const (
	ReasonFailed      Reason = "failed"
	ReasonUsage       Reason = "usage"
	ReasonNoCluster   Reason = "no_cluster"
	ReasonRefused     Reason = "refused"
	ReasonHalfway     Reason = "halfway"
	ReasonClusterFull Reason = "cluster_full"
	ReasonLocked      Reason = "locked"
	ReasonNoProxy     Reason = "no_proxy"
	ReasonInterrupted Reason = "interrupted"

	ReasonCheckFailed   Reason = "check_failed"
	ReasonLoginFailed   Reason = "login_failed"
	ReasonPermission    Reason = "permission_denied"
	ReasonMissingValues Reason = "missing_values"
	ReasonNotConfirmed  Reason = "not_confirmed"
	ReasonNoRoom        Reason = "no_room"
	ReasonUndone        Reason = "undone"
)

// WithReason sets the reason of the *Failure in err, and returns err.
func WithReason(reason Reason, err error) error {
	if failure, ok := errors.AsType[*Failure](err); ok {
		failure.Reason = reason
	}
	return err
}

// defaultReason returns the reason of an error that has none of its own.
func defaultReason(code int, err error) Reason {
	if errors.Is(err, os.ErrPermission) {
		return ReasonPermission
	}
	for _, row := range ExitCodes {
		if row.Code == code {
			return row.reason
		}
	}
	return ReasonFailed
}
