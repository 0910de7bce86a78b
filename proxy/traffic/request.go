package traffic

import (
	"bytes"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

// Request is what a relay knows about a request.
type Request struct {
	Conn   *socket.Conn
	Began  time.Time
	API    stats.API
	Call   policy.Call
	Method string // the HTTP method; "" for gRPC
	Path   string // the request's path, without the query
	Keys   Keys
	Stream *Stream // nil unless the request was registered as a Stream

	Status int        // the status of a complete HTTP response; 0 if Code is the result
	Code   codes.Code // Canceled if the client has left
	Else   bool       // see GRPCElse
	Member string     // "" if no member had the request

	RequestBytes, ResponseBytes int64 // the sizes of the bodies
}

// record returns all fields except those that Filter.apply sets.
func (r *Request) record() Record {
	now := time.Now()
	record := Record{
		Kind: Ended, Peer: *r.Conn.Peer(), Certificate: r.Conn.CertName, Time: now.UnixMicro(), Duration: now.Sub(r.Began),
		API: r.API.String(), Call: r.name(), Write: r.isWrite(), Lasting: r.Stream != nil || (r.Call.Kind() != policy.Unary && r.Call.Kind() != policy.KeepAlive),
		Result: r.Code.String(), Member: r.Member, RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes,
	}
	givenUp := r.Code == codes.Canceled || r.Code == codes.DeadlineExceeded // which is how a client ends a watch
	record.Failed = r.Code != codes.OK && (!record.Lasting || !givenUp)
	if r.Status >= http.StatusBadRequest {
		record.Result, record.Failed = strconv.Itoa(r.Status), true
	}
	if r.Stream != nil {
		r.Stream.describe(&r.Keys, &record)
	}
	return record
}

// maxPathLen limits the paths of unknown calls, in bytes.
const maxPathLen = 60

// methods contains the name of each call without its service.
var methods = func() (all [policy.NumCalls]string) {
	for call := range all {
		all[call] = path.Base(policy.Call(call).String())
	}
	return all
}()

// name returns the method of a call, such as "Range", or else an HTTP method and, unless it is a key, the path.
func (r *Request) name() string {
	switch {
	case r.Call != 0:
		return methods[r.Call]
	case isV2Key(r.Path):
		return r.Method[:min(len(r.Method), maxPathLen)]
	}
	name := strings.TrimSpace(r.Method + " " + r.Path)
	return name[:min(len(name), maxPathLen)]
}

// isWrite reports whether the request may change something. A lease's keep-alive doesn't count.
func (r *Request) isWrite() bool {
	switch {
	case r.Call.Inspected():
		return r.Keys.changes || !r.Keys.complete
	case r.Call != 0:
		return !r.Call.ChangesNothing() && r.Call.Kind() != policy.KeepAlive
	}
	return !policy.HTTPRead(r.Method, r.Path)
}

// Filter selects requests. The zero value selects all.
type Filter struct {
	Prefix []byte        `json:"prefix"` // the request has a key with this prefix, or a range that may contain one
	Writes bool          `json:"writes"` // the request may change something; with Prefix, it may change a selected key
	Failed bool          `json:"failed"`
	Slower time.Duration `json:"slower"` // excludes lasting requests, unless it is 0

	// PreferPut selects no other requests, but reports a Txn with a key that it has put, instead of its first key.
	PreferPut bool `json:"prefer_put,omitempty"`
}

// apply reports whether the filter selects a request, and sets the record's key. A request whose keys are
// unknown is selected by any prefix, and marked as Unread.
func (f *Filter) apply(r *Request, record *Record) bool {
	if (f.Writes && !record.Write) || (f.Failed && !record.Failed) {
		return false
	}
	if f.Slower > 0 && (record.Lasting || record.Duration < f.Slower) {
		return false
	}

	record.Key = nil
	record.End = nil
	record.Change = 0
	record.Count = 0
	record.Unread = false

	key := f.choose(r)
	if key == nil {
		record.Unread = shapes[r.Call] != nil && (!r.Keys.complete || r.Keys.more > 0)
		return len(f.Prefix) == 0 || record.Unread
	}

	record.Key = key.start
	record.End = key.end
	record.Change = r.changeOf(key)
	record.Count = int64(len(r.Keys.list) + r.Keys.more - 1)
	return true
}

// choose returns the request's first key, or nil. With a prefix or PreferPut, it returns the most telling of the
// selected keys: one that was changed, and if possible the prefix itself, because /jobs/7 also selects /jobs/71.
func (f *Filter) choose(r *Request) (best *key) {
	bestRank := -1
	for i := range r.Keys.list {
		key, rank := &r.Keys.list[i], 0
		if len(f.Prefix) == 0 && !f.PreferPut {
			return key
		}
		if f.PreferPut && r.changeOf(key)&Put != 0 {
			rank += 4
		}
		if r.changeOf(key) != 0 {
			rank += 2
		}
		if bytes.Compare(key.start, f.Prefix) <= 0 { // the key is the prefix, or a range that contains it
			rank++
		}
		if rank > bestRank && key.overlaps(f.Prefix) && (!f.Writes || key.then|key.otherwise != 0) {
			best, bestRank = key, rank
		}
	}
	return best
}

// changeOf returns what the request is known to have done to one of its keys.
func (r *Request) changeOf(k *key) Change {
	switch {
	case r.Code != codes.OK || r.Status >= http.StatusBadRequest || (r.Else && r.Call == deleteCall):
		return 0
	case r.Else:
		return k.otherwise
	}
	return k.then
}
