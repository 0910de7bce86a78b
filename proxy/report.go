package proxy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy/admin"
	"etcdops/proxy/director/state"
	"etcdops/proxy/h2"
	"etcdops/proxy/stats"
	"etcdops/proxy/traffic"
)

// CheckMembers makes the server check which members can serve. It doesn't wait for the results.
func (s *Server) CheckMembers() {
	s.director.Report(state.CheckNow{})
	for _, e := range s.director.Endpoints() {
		if e.Status().CertUser.Lookup == state.UserHasRole { // the operator may have taken the role away
			e.RequestUserLookup(time.Now())
		}
	}
}

// Evidence returns what the server has seen of the cluster.
func (s *Server) Evidence() member.ClusterHistory {
	seen := s.director.Evidence()
	seen.Space = s.counters.Outcomes.Space.Evidence()
	seen.Writes = s.counters.Outcomes.WriteTimeouts.Evidence().Merge(member.History{Good: seen.Space.Good})
	return seen
}

// Listen returns a listener for the server's requests. The error is traffic.ErrTooMany, or traffic.ErrClosed after Stop.
func (s *Server) Listen(filter traffic.Filter) (*traffic.Listener, error) {
	return s.tap.Listen(filter, &s.conns)
}

// Certificates returns the certificates that the members have presented to the server. If several have the same member
// name and subject, it returns the one that expires first.
func (s *Server) Certificates() (list []admin.Certificate) {
	for _, e := range s.director.Endpoints() {
		if c := e.Status().Certificate; !c.NotAfter.IsZero() {
			list = append(list, admin.Certificate{Use: admin.MemberServer, Member: cmp.Or(e.MemberName, e.MemberID.String()), Subject: c.Subject, NotAfter: c.NotAfter, Chain: e.Chain()})
		}
	}
	slices.SortFunc(list, func(a, b admin.Certificate) int {
		return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Subject, b.Subject), a.NotAfter.Compare(b.NotAfter))
	})
	return slices.CompactFunc(list, func(a, b admin.Certificate) bool { return a.Member == b.Member && a.Subject == b.Subject })
}

// Stats returns the server's counters.
func (s *Server) Stats() admin.Stats {
	http1, http2 := s.h1.Stats.Connections.Load(), s.h2.Stats.Connections.Load()
	requests, waits := s.h1.Stats.Inflight.Load(), s.h1.Stats.Waits.Load()
	st := admin.Stats{
		Requests: []admin.RequestCount{}, MemberConnections: []admin.ConnectionCount{}, MemberBytes: []admin.ByteCount{},
		Failed:          s.h1.Stats.Failed.Load() + s.h2.Stats.Failed.Load(),
		Bytes:           admin.ByteCount{Received: s.clientBytes.Read.Load(), Sent: s.clientBytes.Written.Load()},
		Open:            []admin.Count{{Reason: "http", Count: max(requests-waits, 0)}, {Reason: "http_wait", Count: waits}},
		Connections:     []admin.Count{{Reason: "http1", Count: http1}, {Reason: "http2", Count: http2}, {Reason: "none", Count: max(int64(s.conns.count())-http1-http2, 0)}},
		ConnectionLimit: s.conns.limit(),
		Watches:         s.tap.Watches(),
	}

	outcomes := &s.counters.Outcomes
	st.Failures = &admin.Failures{Errors: outcomes.Errors.Load(), Timeouts: outcomes.Timeouts.Load(), Lost: st.Failed, Last: outcomes.Last.Load(), CommonName: outcomes.CommonName.Load()}
	st.Held = heldWrites(&s.director.HeldWrites)

	open := s.h2.Open()
	for _, kind := range h2.Kinds {
		st.Open = append(st.Open, admin.Count{Reason: kind, Count: open[kind]})
	}
	for i := range s.counters.Retries {
		st.Retries = append(st.Retries, admin.Count{Reason: stats.Cause(i).String(), Count: s.counters.Retries[i].Load()})
	}
	for i := range s.counters.Refusals.Counts {
		st.Refusals = append(st.Refusals, admin.Count{Reason: stats.Reason(i).String(), Count: s.counters.Refusals.Counts[i].Load()})
	}
	s.addMembers(&st)
	return st
}

func heldWrites(counted *stats.HeldWrites) *admin.HeldWrites {
	sent, notSent, waited, last := counted.Totals()
	held := &admin.HeldWrites{Sent: sent, NotSent: notSent, Seconds: waited.Seconds()}
	if last.Writes > 0 {
		held.Last = &admin.HoldEvent{At: last.At, Cause: string(last.Cause), Member: last.Member, Writes: last.Writes, MaxWait: last.MaxWait.Seconds()}
	}
	return held
}

func (s *Server) addMembers(st *admin.Stats) {
	requests, connections, bytes := map[admin.RequestCount]int64{}, map[admin.ConnectionCount]int64{}, map[string]admin.ByteCount{}
	counted, latencies := map[*stats.Answers]bool{}, map[string][]*stats.Latency{}
	add := func(a *stats.Answers, member string) {
		counted[a] = true
		a.Each(func(api stats.API, method, result string, n int64) {
			requests[admin.RequestCount{API: api.String(), Method: method, Result: result, Member: member}] += n
		})
	}

	add(&s.counters.Answers, "none")
	http1, http2 := s.h1.MemberConnections(), s.h2.MemberConnections()
	for _, e := range s.director.Endpoints() {
		member := cmp.Or(e.MemberName, e.MemberID.String())
		connections[admin.ConnectionCount{Member: member, Protocol: "http1"}] += int64(http1[e])
		connections[admin.ConnectionCount{Member: member, Protocol: "http2"}] += int64(http2[e])
		if counted[e.Answers] {
			continue // already counted with another URL of this member
		}
		add(e.Answers, member)
		latencies[member] = append(latencies[member], e.Latency)
		sum := bytes[member] // members may have the same name
		bytes[member] = admin.ByteCount{Member: member, Received: sum.Received + e.Bytes.Read.Load(), Sent: sum.Sent + e.Bytes.Written.Load()}
	}

	for r, n := range requests {
		r.Count = n
		st.Requests = append(st.Requests, r)
	}
	for _, name := range slices.Sorted(maps.Keys(bytes)) {
		st.MemberBytes = append(st.MemberBytes, bytes[name])
		for _, protocol := range []string{"http1", "http2"} {
			c := admin.ConnectionCount{Member: name, Protocol: protocol}
			c.Count = connections[c]
			st.MemberConnections = append(st.MemberConnections, c)
		}
		for _, kind := range []stats.Timed{stats.Read, stats.Write} {
			if l := sumLatency(name, kind, latencies[name]); l.Count > 0 { // most proxies use one member, and a histogram has 18 series
				st.MemberLatency = append(st.MemberLatency, l)
			}
		}
	}

	slices.SortFunc(st.Requests, func(a, b admin.RequestCount) int {
		return cmp.Or(cmp.Compare(a.API, b.API), cmp.Compare(a.Method, b.Method), cmp.Compare(a.Result, b.Result), cmp.Compare(a.Member, b.Member))
	})
}

// sumLatency returns the sum of the histograms of all members that have one name.
func sumLatency(member string, kind stats.Timed, from []*stats.Latency) admin.Latency {
	l := admin.Latency{Member: member, Kind: kind.String()}
	for i := range stats.NumBuckets + 1 { // each bucket is read only once, so Count matches the buckets even under load
		for _, one := range from {
			l.Count += one[kind].Buckets[i].Load()
		}
		if i < stats.NumBuckets {
			l.Buckets = append(l.Buckets, admin.Bucket{UpTo: float64(stats.FirstBucket<<i) / float64(time.Second), Count: l.Count})
		}
	}
	for _, one := range from {
		l.Sum += time.Duration(one[kind].Sum.Load()).Seconds()
	}
	return l
}
