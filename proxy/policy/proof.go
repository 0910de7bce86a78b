package policy

import (
	"bytes"
	"encoding/json"
	"strings"

	"google.golang.org/grpc/codes"
)

// Proof is a member's error that proves that a call wasn't applied, and that may not occur again.
type Proof struct {
	Code     codes.Code
	Message  string
	Gateway  bool // only the JSON gateway sends it, and Message is only the start of its text
	FailFast bool // only clients get it that have asked to fail while there is no leader
}

const noConnection = `connection error: desc = "transport: `

// Proofs are all errors after which a call is sent again (etcd 3.4 to 3.7). Time-outs and "server stopped" are no
// proofs: the proposal may have been forwarded. "too many requests" and refused tokens are, but the client has to react.
var Proofs = []Proof{
	{codes.Unknown, "raft proposal dropped", false, false},                 // this member's raft has refused it
	{codes.Unavailable, "etcdserver: leader changed", false, false},        // only reads get it, including a Txn that only reads
	{codes.Unavailable, "etcdserver: no leader", false, true},              // from the interceptor, before the handler
	{codes.Unavailable, noConnection + "Error while dialing", true, false}, // the gateway can't reach its own member
	{codes.Unavailable, noConnection + "authentication handshake failed", true, false},
	{codes.Unavailable, noConnection + "failed to write client preface", true, false},
}

// HasProofs reports whether Proofs hold for the call. They don't for locks and elections, which take several
// steps and pass on the errors of each. Watches and keep-alives are resumed just when a stopping leader hands over,
// and clientv3 ends them for good after "no leader". They are only repeated before their first response.
func (c Call) HasProofs() bool {
	isSingleStep := (c.IsProposal() && !calls[c].relayed) || (calls[c].access == read && c.Kind() == Unary)
	return isSingleStep || c.Kind() == Watch || c.Kind() == KeepAlive
}

// GRPCProof returns the proof that a gRPC status is for the call, or nil.
func GRPCProof(c Call, code codes.Code, message string) *Proof {
	return findProof(c, code, message, false)
}

// JSONProof returns the proof that an error of the JSON gateway is for the call, or nil. body is the start of the
// response's body, which may be in chunks.
func JSONProof(c Call, body []byte) *Proof {
	var answer struct {
		Code    codes.Code `json:"code"`
		Message string     `json:"message"`
	}
	start := bytes.IndexByte(body, '{')
	if start < 0 || json.NewDecoder(bytes.NewReader(body[start:])).Decode(&answer) != nil {
		return nil
	}
	return findProof(c, answer.Code, answer.Message, true)
}

func findProof(c Call, code codes.Code, message string, isJSON bool) *Proof {
	for i := range Proofs {
		p := &Proofs[i]
		if p.matchesMessage(message, isJSON) && code == p.Code && c.HasProofs() {
			return p
		}
	}
	return nil
}

// matchesMessage reports whether an error has the proof's message. The gateway's errors only have to begin with it.
func (p *Proof) matchesMessage(message string, isJSON bool) bool {
	if p.Gateway {
		return isJSON && strings.HasPrefix(message, p.Message)
	}
	return message == p.Message
}
