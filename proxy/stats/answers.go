// Package stats counts responses by call and result, and retries and refusals by reason. The relays add to
// [Counters], and /metrics reads them. Counting takes one atomic addition. A [History] records since
// when a state has been bad.
package stats

import (
	"slices"
	"strconv"
	"sync/atomic"

	"google.golang.org/grpc/codes"

	"etcdops/proxy/policy"
)

// Counters contains what a proxy counts for all its relays.
type Counters struct {
	Answers  Answers  // the proxy's own responses
	Refusals Refusals // refused requests and connections
	Retries  Retries  // requests that were sent to another member
	Outcomes Outcomes // requests that failed for their clients
}

// API is one of etcd's APIs.
type API uint8

// The APIs.
const (
	V2    API = iota // below /v2, counted by HTTP method
	JSON             // the JSON gateway, counted by call
	GRPC             // counted by call
	Other            // /health, /version, /metrics and others, counted by HTTP method
	numAPIs
)

// V2Keys is the path below which the v2 API has its keys.
const V2Keys = "/v2/keys"

// String returns the API's name as a label.
func (a API) String() string { return [numAPIs]string{"v2", "json", "grpc", "other"}[a] }

// verbs are the HTTP methods that have their own count, and "other" for the rest.
var verbs = []string{"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "other"}

const (
	numClasses = 6  // the first digit of the HTTP status, or 0 if there was no response
	numCodes   = 18 // the gRPC codes, and one for an invalid code or no response
)

// Answers counts the responses of one member, or of the proxy itself: by API, then by call or HTTP
// method, then by gRPC code or class of HTTP status.
type Answers [numAPIs][policy.NumCalls][numCodes]atomic.Int64

// GRPC counts the response to a call. An invalid grpc-status counts as no response.
func (a *Answers) GRPC(call policy.Call, code string) {
	n, err := strconv.ParseUint(code, 10, 8)
	if err != nil || n >= numCodes {
		n = numCodes - 1
	}
	a[GRPC][call][n].Add(1)
}

// HTTP counts the response to an HTTP request; status 0 means that there was none.
func (a *Answers) HTTP(api API, call policy.Call, method string, status int) {
	class := status / 100
	if class < 0 || class >= numClasses {
		class = 0
	}
	row := int(call)
	if api != JSON {
		if row = slices.Index(verbs, method); row < 0 {
			row = len(verbs) - 1
		}
	}
	a[api][row][class].Add(1)
}

// Each calls f for each count that is not zero.
func (a *Answers) Each(f func(api API, method, result string, n int64)) {
	for api := range numAPIs {
		for row := range a[api] {
			for column := range a[api][row] {
				if n := a[api][row][column].Load(); n != 0 {
					method := policy.Call(row).String()
					if api == V2 || api == Other {
						method = verbs[row]
					}
					f(api, method, resultName(api, column), n)
				}
			}
		}
	}
}

// noAnswer is the result of a request that got no response, or only part of one.
const noAnswer = "none"

func resultName(api API, column int) string {
	switch {
	case api == GRPC && column < numCodes-1:
		return codes.Code(column).String()
	case api == GRPC || column == 0:
		return noAnswer
	}
	return strconv.Itoa(column) + "xx"
}
