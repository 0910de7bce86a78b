package policy

import (
	"crypto/rand"
	"strings"
)

// Instance is the name of one running proxy in Via headers (RFC 9110 section 7.6.3).
type Instance string

// NewInstance returns a random, unique name.
func NewInstance() Instance { return Instance("etcdops-" + rand.Text()[:16]) }

// Seen reports whether one of the Via values of a request names this proxy.
func (i Instance) Seen(via string) bool {
	if via == "" {
		return false
	}
	for part := range strings.SplitSeq(via, ",") {
		// received-protocol, received-by, and perhaps a comment
		if f := strings.Fields(part); len(f) > 1 && f[1] == string(i) {
			return true
		}
	}
	return false
}

// Via returns our entry in the Via header of a request. protocol is "1.0", "1.1" or "2".
func (i Instance) Via(protocol string) string { return protocol + " " + string(i) }

// Refusal returns the Proxy-Status header of our response to a request in a loop (RFC 9209).
func (i Instance) Refusal() string { return string(i) + "; error=proxy_loop_detected" }

// Refused reports whether a response has our own Refusal. If so, no member processed the request.
func (i Instance) Refused(status string) bool {
	return status != "" && strings.Contains(strings.ReplaceAll(status, " ", ""), strings.ReplaceAll(i.Refusal(), " ", ""))
}

// LoopHint tells the operator how to fix a loop.
const LoopHint = "a member of the cluster advertises this proxy as its own client URL; correct that member's --advertise-client-urls"
