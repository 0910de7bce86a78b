// Package director knows which of the members' client URLs can serve, and chooses one for each client.
//
// Create a [Director], call Run, and then Update with each new member list. The relays choose
// members with a [Session] and connect to them with [Endpoint.Dial].
//
// health.go finds out which members can serve, trouble.go which kinds of calls fail at one that can, and choice.go
// which of them are best. move.go takes a session to a better member, and stay.go ends the calls at a failed one.
package director

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/policy"
	"etcdops/proxy/socket"
	"etcdops/proxy/stats"
)

const defaultAnswerTimeout = 5 * time.Second

// ErrNoEndpoints means that no client URL is known, or that all of them have been tried.
var ErrNoEndpoints = errors.New("no member left to try")

// Relay is told when its clients have to move to another endpoint. Its methods must not block.
type Relay interface {
	// EndCalls ends the calls with this stay or a shorter one, because the endpoint can't serve, and another one can.
	EndCalls(*Endpoint, Stay)
	// EndpointLeft is called when the endpoint has been removed from the member list.
	EndpointLeft(*Endpoint)
	// EndpointStopping is called when the member has begun to stop, and waits for its clients. The relay must end the
	// streams there that clients resume, and send no more requests on its connections.
	EndpointStopping(*Endpoint)
	// Unanswered returns the number of requests that members have, and should answer soon: no watches, no locks.
	// writes is the part of them that needs a leader to take it.
	Unanswered() (calls, writes int)
	// Doubt is called when connections that have been silent since that time may be lost.
	Doubt(since time.Time)
}

// Director chooses the members. Set its exported fields before Run.
type Director struct {
	// TLS is for new connections to https members. It may change. While it is empty, the system's CAs are trusted.
	TLS *atomic.Pointer[tls.Config]
	// Explain describes a TLS error to an operator, and returns nil for other errors. It may be nil.
	Explain func(err error) error
	// AllowClientCertCN lets requests without a token run as the user named in our certificate.
	AllowClientCertCN bool
	DialTimeout       time.Duration // for connecting to a member; 0 means no limit
	// FailureWait is the time until a failed member is checked again. It grows to 30 s.
	FailureWait   time.Duration
	AnswerTimeout time.Duration // for a check; 0 means 5 s
	HoldTime      time.Duration // for Hold; 0 means 2.5 s
	Prefer        Preference
	Network       Network // nil means the real one
	Relays        []Relay
	// Changed receives a value when a member fails or comes back, unless that would block. It may be nil.
	Changed chan<- struct{}
	// Instance marks our own calls, to detect loops.
	Instance policy.Instance
	Logger   *slog.Logger // must be set

	best    atomic.Int32  // the best health of all endpoints
	turn    atomic.Uint64 // counts the choices, so that equal members take turns
	shuffle atomic.Uint64 // counts updates; after each one, idle sessions choose again
	news    atomic.Uint64 // counts the calls of reconsider

	lastClient atomic.Int64 // when a session that had a member last lost its clients, since epoch

	pause atomic.Pointer[chan struct{}] // closed when the pause ends; nil if there is none

	holds    atomic.Pointer[[]*hold] // why writes wait; nil if they don't
	changing sync.Mutex              // held to change holds
	// HeldWrites counts the writes that have waited for a leader.
	HeldWrites stats.HeldWrites

	defrag   atomic.Pointer[Defrag] // nil if there is none
	tokens   tokenUses
	troubles troubles
	quorum   stats.History // whether any endpoint serves

	ignored map[string]bool // "URL member" pairs that Update ignores, because another member has the URL

	ctx context.Context // Run's context; nil before Run

	mu       sync.RWMutex
	members  []member.Member // the list from the last update
	fallback fallback
	order    []*Endpoint // shuffled at each update
	tasks    sync.WaitGroup

	loggedOutage bool
}

// Run checks the members until ctx is done. It closes ready once Update may be called.
func (d *Director) Run(ctx context.Context, ready chan<- struct{}) {
	d.ctx = ctx
	close(ready)
	<-ctx.Done()
	d.tasks.Wait()
}

// Update replaces the member list and shuffles the endpoints. Endpoints that stay on the list keep
// their health and their connections; removed ones get no new requests. If two members advertise
// the same URL, the first to do so keeps it.
//
// Members without client URLs are only used by Health. Only one goroutine may call Update.
//
// The fallbacks are used while no member can be reached: see member.List. If there are any, Update
// may block for a second to find out whether they are needed.
func (d *Director) Update(members []member.Member, fallbacks ...member.Member) {
	all := d.Endpoints()
	old := slices.DeleteFunc(slices.Clone(all), func(e *Endpoint) bool { return e.Fallback })
	list := slices.DeleteFunc(slices.Clone(old), func(e *Endpoint) bool {
		return !slices.ContainsFunc(members, func(m member.Member) bool { return e.sameMember(m) && slices.Contains(m.ClientURLs, e.URL) })
	})
	var added []*Endpoint
	ignored := map[string]bool{}
	for _, m := range members {
		for _, raw := range m.ClientURLs {
			if i := slices.IndexFunc(list, func(e *Endpoint) bool { return e.URL == raw }); i >= 0 {
				e, key := list[i], raw+" "+m.Name
				if ignored[key] = !e.sameMember(m); ignored[key] && !d.ignored[key] {
					d.Logger.Warn("two members advertise the same client url", "url", raw, "used_for", e.MemberName, "ignored_for", m.Name, "hint", m.AdvertiseHint(raw))
				}
				continue
			}
			e, err := d.newEndpoint(m, raw, slices.Concat(all, list))
			if err != nil {
				d.Logger.Warn("client url not usable", "member", m.Name, "url", raw, "error", err)
				continue
			}
			list, added = append(list, e), append(added, e)
		}
	}
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	d.ignored = ignored
	d.mu.Lock()
	d.members, d.order, d.fallback.members = members, slices.Concat(list, d.fallback.endpoints), fallbacks
	c := d.adjustFallback(false)
	d.shuffle.Add(1)
	d.updateBest()
	gone := slices.DeleteFunc(slices.Clone(old), func(e *Endpoint) bool { return slices.Contains(list, e) })
	for _, e := range gone {
		e.left.Store(true)
	}
	d.mu.Unlock()
	c.added, c.gone = append(c.added, added...), append(c.gone, gone...)
	d.announce(c)
	d.awaitFirstChecks()
}

// change is a change of the list of endpoints.
type change struct {
	added, gone []*Endpoint
	fellBack    []string // the URLs of the fallbacks, if they have just begun to serve
	recovered   bool     // the fallbacks have served, and are no longer needed
}

// announce logs a change, tells the relays, and starts and stops the checks. The caller must not hold d.mu.
func (d *Director) announce(c change) {
	d.logFallback(c)
	for _, e := range c.gone {
		if e.stop != nil {
			e.stop()
		}
		d.Logger.Info("endpoint removed", "endpoint", e.String())
		for _, relay := range d.Relays {
			relay.EndpointLeft(e)
		}
	}
	for _, e := range c.added {
		d.Logger.Info("endpoint found", "endpoint", e.String())
		if e.ctx != nil {
			d.tasks.Go(e.follow)
		}
	}
}

// The endpoints of a member share its counters, so that no counter decreases while it is in the cluster.
func (d *Director) newEndpoint(m member.Member, raw string, others []*Endpoint) (*Endpoint, error) {
	e, err := parseEndpoint(raw)
	if err != nil {
		return nil, err
	}
	e.d, e.member, e.ClusterID, e.MemberID, e.MemberName = d, m, m.ClusterID, m.ID, m.Name
	e.Host = cmp.Or(m.ServerName, e.Host)
	e.isNamed = slices.ContainsFunc(d.Prefer.Names, func(name string) bool { return isCalled(m, name) })
	e.Answers, e.Latency, e.Bytes = &stats.Answers{}, &stats.Latency{}, &socket.Bytes{}
	if i := slices.IndexFunc(others, func(o *Endpoint) bool { return o.sameMember(m) }); i >= 0 {
		e.Answers, e.Latency, e.Bytes = others[i].Answers, others[i].Latency, others[i].Bytes
	}
	e.health.Store(int32(reachable))
	e.request = make(chan struct{}, 1)
	if d.ctx != nil {
		e.ctx, e.stop = context.WithCancel(d.ctx)
	}
	return e, nil
}

// Endpoints returns all endpoints in their current order.
func (d *Director) Endpoints() []*Endpoint {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.Clone(d.order)
}

// AnyUsable reports whether any endpoint is usable.
func (d *Director) AnyUsable() bool { return health(d.best.Load()) > down }

// Health returns the health of the members in the last update, which must all be voters. Members
// that haven't been checked yet count as healthy. The result doesn't include alarms.
func (d *Director) Health() (h member.Tally) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, m := range d.members {
		state := member.Unreachable
		for _, e := range d.order {
			switch {
			case !e.sameMember(m):
			case e.reason == nil:
				state = member.Healthy
			case e.is(reachable) && state == member.Unreachable:
				state = member.Unhealthy
			}
		}
		h.Add(state)
	}
	if h.Answering == 0 && d.fallback.serves { // it is unknown which member answers
		h.Answering = 1
		if d.hasQuorum() {
			h.Healthy = 1
		}
	}
	return h
}

// Check requests a check of all endpoints. It doesn't wait for the results.
func (d *Director) Check() {
	for _, e := range d.Endpoints() {
		e.check()
	}
}
