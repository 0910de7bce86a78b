package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/scripts/testkit/sim/model"
)

// operation is what a call does.
type operation string

const (
	put      operation = "put"
	swap     operation = "swap" // a transaction that writes if the key has the expected value, and otherwise reads
	get      operation = "get"
	getInTxn operation = "get in a txn"
	getLocal operation = "serializable get"
)

// slowCall is the duration from which the timeline shows a successful call of a workload.
const slowCall = 500 * time.Millisecond

// Call is one request. The methods that begin it don't wait. Its fields are valid once it has ended.
type Call struct {
	Err    error
	Took   time.Duration
	Member *model.Member // that has answered; nil after an error

	client     *Client
	op         operation
	key        string
	expected   string // for swap
	isWorkload bool
	cancel     context.CancelFunc
	done       chan struct{}

	began      time.Time
	start, end int64  // positions in the history
	value      string // that a write stores; no other write has the same
	after      *Call  // the client's last successful write when the call began
	isStored   bool   // the response says that value was written
	read       string // the value in the response, if it wasn't
	revision   int64
}

// Put writes a new value.
func (c *Client) Put(key string) *Call { return c.begin(&Call{op: put, key: key}) }

// Get is a linearizable read.
func (c *Client) Get(key string) *Call { return c.begin(&Call{op: get, key: key}) }

// GetInTxn is a transaction with one linearizable read.
func (c *Client) GetInTxn(key string) *Call { return c.begin(&Call{op: getInTxn, key: key}) }

// GetLocal is a serializable read.
func (c *Client) GetLocal(key string) *Call { return c.begin(&Call{op: getLocal, key: key}) }

func (c *Client) begin(call *Call) *Call {
	ctx, cancel := context.WithTimeout(c.ctx, c.Timeout)
	call.client, call.cancel, call.done, call.began = c, cancel, make(chan struct{}), time.Now()
	c.mu.Lock()
	call.after = c.lastWrite
	c.mu.Unlock()
	c.w.history.begin(call)
	c.w.tasks.Go(func() {
		defer close(call.done)
		defer cancel()
		response, err := c.etcd.Do(ctx, call.request())
		call.Err, call.Took, call.end = err, time.Since(call.began), c.w.history.clock.Add(1)
		if err == nil {
			call.parse(response)
		}
		c.record(call)
	})
	return call
}

func (call *Call) isWrite() bool { return call.op == put || call.op == swap }

func (call *Call) request() clientv3.Op {
	read, write := clientv3.OpGet(call.key), clientv3.OpPut(call.key, call.value)
	switch call.op {
	case put:
		return write
	case swap:
		return clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value(call.key), "=", call.expected)}, []clientv3.Op{write}, []clientv3.Op{read})
	case getInTxn:
		return clientv3.OpTxn(nil, []clientv3.Op{read}, nil)
	case getLocal:
		return clientv3.OpGet(call.key, clientv3.WithSerializable())
	default:
		return read
	}
}

func (call *Call) parse(response clientv3.OpResponse) {
	written, read := (*pb.PutResponse)(response.Put()), (*pb.RangeResponse)(response.Get())
	if txn := response.Txn(); txn != nil {
		written, read = txn.Responses[0].GetResponsePut(), txn.Responses[0].GetResponseRange()
	}
	header := read.GetHeader()
	if call.isStored = written != nil; call.isStored {
		header = written.GetHeader()
	}
	for _, kv := range read.GetKvs() {
		call.read = string(kv.Value)
	}
	call.revision, call.Member = header.GetRevision(), call.client.w.Member(fmt.Sprint("m", header.GetMemberId()))
}

// record adds a call to the timeline, unless it is a workload's and nothing about it is unusual.
func (c *Client) record(call *Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasMoved := call.Err == nil && call.Member != c.lastMember && c.API != Direct
	if hasMoved {
		c.lastMember = call.Member
	}
	if !call.isWorkload || call.hasFailed() || call.Took >= slowCall || hasMoved {
		c.w.timeline.add(c.Name, "%s", call.describe())
	}
	if call.isStored && (c.lastWrite == nil || call.revision > c.lastWrite.revision) {
		c.lastWrite = call
	}
}

// String describes a call that has ended.
func (call *Call) String() string { return call.client.Name + " " + call.describe() }

func (call *Call) describe() string {
	text := fmt.Sprintf("%s %.20s", call.op, call.key)
	if call.isWrite() {
		text += "=" + call.value
	}
	text += fmt.Sprintf(" from %.3f, after %v: ", seconds(call.began), call.Took.Round(time.Millisecond))
	switch {
	case call.Err != nil:
		return text + call.Err.Error()
	case call.Member == nil:
		return text + "a response without a member"
	case call.isStored:
		return text + fmt.Sprintf("%s stores revision %d", call.Member.Name, call.revision)
	}
	return text + fmt.Sprintf("%s has %q in revision %d", call.Member.Name, call.read, call.revision)
}

// Cancel gives up the call, and waits for its end.
func (call *Call) Cancel() *Call {
	call.cancel()
	return call.Wait()
}

// IsOpen reports whether the call hasn't ended.
func (call *Call) IsOpen() bool {
	select {
	case <-call.done:
		return false
	default:
		return true
	}
}

// Wait blocks until the call has ended. So do the following methods, which fail the test if it has ended otherwise.
func (call *Call) Wait() *Call {
	<-call.done
	return call
}

// Succeeds expects a response.
func (call *Call) Succeeds() *Call {
	call.client.w.Helper()
	call.client.w.Expect(call.Wait().Err == nil, "want success: %v", call)
	return call
}

// At expects a response from this member.
func (call *Call) At(m *model.Member) *Call {
	call.client.w.Helper()
	call.client.w.Expect(call.Wait().Member == m, "want a response from %s: %v", m.Name, call)
	return call
}

// Fails expects an error that contains the text.
func (call *Call) Fails(text string) *Call {
	call.client.w.Helper()
	call.client.w.Expect(call.Wait().Err != nil && strings.Contains(call.Err.Error(), text), "want the error %q: %v", text, call)
	return call
}

// Within expects that the call takes at most this long.
func (call *Call) Within(d time.Duration) *Call {
	call.client.w.Helper()
	call.client.w.Expect(call.Wait().Took <= d, "want an end within %v: %v", d, call)
	return call
}
