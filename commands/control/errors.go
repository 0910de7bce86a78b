package control

import (
	"encoding/json"
	"errors"
	"net/http"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/maintenance"
	"etcdops/promote"
	"etcdops/proxy/traffic"
)

// ErrorCode tells commands which error an agent has met, whatever its text is. Most errors have none.
type ErrorCode string

// errorCodes has the errors that commands recognise with errors.Is.
var errorCodes = map[ErrorCode]error{
	"exiting":            ErrExiting,
	"not_open":           promote.ErrNotOpen,
	"too_many_listeners": traffic.ErrTooMany,

	"balanced":     maintenance.ErrBalanced,
	"leads":        maintenance.ErrLeads,
	"not_root":     maintenance.ErrNotRoot,
	"auth_failed":  rpctypes.ErrAuthFailed,
	"lease_exists": rpctypes.ErrLeaseExist,
	"no_lease":     rpctypes.ErrLeaseNotFound,
	"no_space":     rpctypes.ErrNoSpace,
	"not_leader":   rpctypes.ErrNotLeader,
}

// CodeOf returns the code of an error, or "".
func CodeOf(err error) ErrorCode {
	for code, known := range errorCodes {
		if errors.Is(err, known) {
			return code
		}
	}
	return ""
}

// Err returns the error that has this code, or nil.
func (c ErrorCode) Err() error { return errorCodes[c] }

// RefusedError means that the agent refused a request. It is the body of a response with status 409.
type RefusedError struct {
	Reason string    `json:"error"`
	Code   ErrorCode `json:"code,omitempty"`
}

func (e *RefusedError) Error() string { return e.Reason }
func (e *RefusedError) Unwrap() error { return e.Code.Err() }

func refuse(w http.ResponseWriter, reason error) {
	w.WriteHeader(http.StatusConflict)
	_ = json.NewEncoder(w).Encode(RefusedError{reason.Error(), CodeOf(reason)})
}
