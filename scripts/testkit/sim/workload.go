package sim

import (
	"math/rand/v2"
	"time"
)

// Workloads run until the scenario is over, or until Finish. Their pauses are random, and the argument is the mean.

// Programs starts n ordinary programs with each API. Each keeps a lease, watches a key, and writes that key in a loop.
// They start over a third of the TTL, so that they renew at different times.
func (w *World) Programs(n int, ttl, pause time.Duration, apis ...API) {
	for range n {
		for _, api := range apis {
			c := w.Client(api)
			c.KeepWriting(c.Name, pause)
			c.HoldLease(ttl)
			c.Watch(c.Name)
		}
		w.Sleep(ttl / 3 / time.Duration(n))
	}
}

// Finish ends the client's workloads. Open calls and watches continue.
func (c *Client) Finish() { c.finish() }

// KeepWriting sends one put at a time.
func (c *Client) KeepWriting(key string, pause time.Duration) {
	c.isLooping = true
	c.repeat(pause, func(*rand.Rand) { c.work(put, key).Wait() })
}

// KeepReadingBack alternates between a put and a serializable read, one at a time.
func (c *Client) KeepReadingBack(key string, pause time.Duration) {
	next, other := put, getLocal
	c.repeat(pause, func(*rand.Rand) {
		c.work(next, key).Wait()
		next, other = other, next
	})
}

// KeepSwapping sends one compare-and-swap at a time, with the last value that it has seen.
func (c *Client) KeepSwapping(key string, pause time.Duration) {
	var last string
	c.repeat(pause, func(*rand.Rand) {
		call := c.begin(&Call{op: swap, key: key, expected: last, isWorkload: true}).Wait()
		last = call.read
		if call.isStored {
			last = call.value
		}
	})
}

// Load sends puts and linearizable reads without waiting for the answers.
func (c *Client) Load(key string, pause time.Duration) {
	c.repeat(pause, func(r *rand.Rand) { c.work(pick(r, put, put, get, getInTxn), key) })
}

// KeepCancelling sends calls, and gives each one up after 0.1 ms to 1.6 s.
func (c *Client) KeepCancelling(key string, pause time.Duration) {
	c.repeat(pause, func(r *rand.Rand) {
		time.AfterFunc(100*time.Microsecond<<r.IntN(15), c.work(pick(r, put, get), key).cancel)
	})
}

// HoldLease keeps a lease alive, and gets a new one when clientv3 gives it up. That counts as a lost lease.
func (c *Client) HoldLease(ttl time.Duration) {
	c.repeat(100*time.Millisecond, func(*rand.Rand) {
		lease, err := c.etcd.Grant(c.working, int64(ttl.Seconds()))
		if err != nil {
			return
		}
		renewals, _ := c.etcd.KeepAlive(c.working, lease.ID) // after an error, the channel is closed
		renewed := time.Now()
		for range renewals {
			renewed = time.Now()
		}
		if c.working.Err() == nil {
			c.w.timeline.add(c.Name, "gives up its lease, last renewed at %.3f", seconds(renewed))
			c.mu.Lock()
			defer c.mu.Unlock()
			c.lostLeases = append(c.lostLeases, c.w.newLostLease())
		}
	})
}

func (c *Client) work(op operation, key string) *Call {
	return c.begin(&Call{op: op, key: key, isWorkload: true})
}

func (c *Client) repeat(pause time.Duration, step func(*rand.Rand)) {
	r := rand.New(rand.NewPCG(c.w.random.Uint64(), 0))
	c.w.tasks.Go(func() {
		for c.working.Err() == nil {
			step(r)
			wait := time.Duration(r.Int64N(2*int64(pause) + 1))
			if !c.isLooping || c.isForeign {
				wait = max(wait, time.Until(time.Unix(0, c.w.restUntil.Load())))
			}
			select {
			case <-time.After(wait):
			case <-c.working.Done():
			}
		}
	})
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }
