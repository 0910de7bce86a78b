package stats

import (
	"bytes"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"

	"etcdops/proxy/policy"
)

// Outcome is what the end of a request says about the cluster.
type Outcome uint8

// The outcomes.
const (
	Normal     Outcome = iota // any other response of a working cluster, such as "permission denied"
	Stored                    // a write that needs space has succeeded
	Full                      // the member refused a write because the database is full
	Failed                    // the member can't serve the request for another reason
	CommonName                // the member has auth, and refuses JSON because our certificate has a common name
	Stopped                   // the member is exiting, for example because it was removed
	TimedOut                  // the member or the client stopped waiting
	Lost                      // there is no complete response from a member
)

// Outcomes counts the requests that have failed for their clients. The relays count the lost ones themselves.
type Outcomes struct {
	Errors, Timeouts atomic.Int64
	CommonName       atomic.Int64              // the Errors with that outcome
	Last             atomic.Pointer[time.Time] // the time of the latest failure, including lost requests
	Space            History                   // whether the database has space
	WriteTimeouts    History                   // it is only ever bad; Space has the successful writes
}

// Add records the outcome of a request that began at the given time.
func (o *Outcomes) Add(outcome Outcome, began time.Time) {
	switch outcome {
	case Normal:
		return
	case Stored:
		o.Space.Good(began)
		return
	case Full:
		o.Space.Bad(time.Now())
		o.Errors.Add(1)
	case CommonName:
		o.CommonName.Add(1)
		o.Errors.Add(1)
	case Failed, Stopped:
		o.Errors.Add(1)
	case TimedOut:
		o.Timeouts.Add(1)
	case Lost: // the relays count lost requests themselves
	}
	o.Last.Store(new(time.Now()))
}

// A full database refuses Put, LeaseGrant, and a Txn with a Put (server/etcdserver/apply/capped.go).
var (
	put   = policy.CallOf(etcdserverpb.KV_Put_FullMethodName)
	grant = policy.CallOf(etcdserverpb.Lease_LeaseGrant_FullMethodName)
	txn   = policy.CallOf(etcdserverpb.KV_Txn_FullMethodName)
)

// GRPCOutcome returns the outcome of a call with this grpc-status and grpc-message.
func GRPCOutcome(call policy.Call, status, message string) Outcome {
	if status == "0" {
		return succeeded(call)
	}
	code, _ := strconv.ParseUint(status, 10, 8)
	return errorOutcome(call, codes.Code(code), message)
}

func succeeded(call policy.Call) Outcome {
	if call == put || call == grant {
		return Stored
	}
	return Normal
}

var (
	noSpace = rpctypes.ErrNoSpace.Error()
	stopped = rpctypes.ErrStopped.Error()
	// cannotServe matches the errors that have no code of their own, or lose it in locks and elections.
	cannotServe = regexp.MustCompile(`^(etcdserver: (no leader|leader changed|too many requests|corrupt cluster)|raft proposal dropped)$`)
)

// errorOutcome only trusts the message for those codes whose messages never quote the request.
func errorOutcome(call policy.Call, code codes.Code, message string) Outcome {
	isUnary := call.Kind() == policy.Unary
	switch {
	case code == codes.Internal, code == codes.DataLoss:
		return Failed
	case code != codes.Unknown && code != codes.DeadlineExceeded && code != codes.ResourceExhausted && code != codes.Unavailable:
		return Normal
	case isUnary && (message == stopped || message == "raft: stopped"):
		return Stopped
	case message == noSpace:
		return Full
	case strings.HasPrefix(message, "etcdserver: request timed out"):
		return TimedOut
	case code == codes.DeadlineExceeded, strings.HasSuffix(message, "context deadline exceeded"):
		if isUnary { // otherwise, the deadline is how the client ends a watch or an attempt to lock
			return TimedOut
		}
	case cannotServe.MatchString(message):
		return Failed
	case code == codes.Unavailable && (isUnary || (strings.HasPrefix(message, "etcdserver: ") && message != stopped)):
		return Failed
	}
	return Normal
}

// GRPCStored reports whether the first data of a response shows that a Txn has put a key.
func GRPCStored(call policy.Call, data []byte) bool {
	const prefix = 5 // whether the message is compressed, and its length
	return call == txn && len(data) > prefix && data[0] == 0 && hasPut(data[prefix:])
}

// hasPut reports whether a TxnResponse, which may be truncated, contains a PutResponse. It ignores nested ones.
func hasPut(message []byte) bool {
	const responses, responsePut = 3, 2 // fields of TxnResponse and ResponseOp
	for {
		field, kind, n := protowire.ConsumeField(message)
		if n < 0 {
			return false
		}
		if field == responses && kind == protowire.BytesType {
			op, _ := protowire.ConsumeBytes(message[1:])
			if inner, _, _ := protowire.ConsumeTag(op); inner == responsePut {
				return true
			}
		}
		message = message[n:]
	}
}

// These match the JSON gateway's errors in etcd 3.4 to 3.7, also those of streams.
var (
	jsonCode    = regexp.MustCompile(`"(?:grpc_)?code": *(\d+)`)
	jsonMessage = regexp.MustCompile(`"message": *"([^"]*)"`)
)

// commonNameRefused begins a plain-text response, which has no code (server/embed/serve.go, ServeHTTP).
var commonNameRefused = []byte("CommonName of client sending a request against gateway")

// HTTPOutcome returns the outcome of a request with this response. body may be incomplete, and in chunks.
func HTTPOutcome(api API, call policy.Call, status int, body []byte) Outcome {
	switch {
	case api == JSON && status == http.StatusOK:
		if call == txn && bytes.Contains(body, []byte(`"response_put"`)) {
			return Stored
		}
		return succeeded(call)
	case api == JSON && status == http.StatusBadRequest && bytes.Contains(body, commonNameRefused):
		return CommonName
	case api == Other, status < http.StatusInternalServerError && status != http.StatusTooManyRequests, status == http.StatusNotImplemented:
		return Normal
	case api == V2 && (bytes.Contains(body, []byte("request timed out")) || bytes.Contains(body, []byte("deadline exceeded"))):
		return TimedOut
	}
	code, message := jsonCode.FindSubmatch(body), jsonMessage.FindSubmatch(body)
	switch {
	case api == JSON && code != nil && message != nil:
		return GRPCOutcome(call, string(code[1]), string(message[1]))
	case status == http.StatusGatewayTimeout:
		return TimedOut
	}
	return Failed
}
