package policy

import (
	"math"
	"time"
)

// timeoutUnits translates grpc-timeout (grpc.io, doc/PROTOCOL-HTTP2.md) for time.ParseDuration.
var timeoutUnits = map[byte]string{'H': "h", 'M': "m", 'S': "s", 'm': "ms", 'u': "us", 'n': "ns"}

// deadlineMargin is enough time for a response to reach its client.
const deadlineMargin = 500 * time.Millisecond

// WaitLimit returns how long a request with this value of grpc-timeout may be held. This time ends before the
// client's deadline, so that the client gets a response. Without a valid value, there is no limit.
func WaitLimit(timeout string) time.Duration {
	if unit := len(timeout) - 1; unit > 0 {
		if limit, err := time.ParseDuration(timeout[:unit] + timeoutUnits[timeout[unit]]); err == nil {
			return limit - min(limit/10, deadlineMargin)
		}
	}
	return math.MaxInt64
}
