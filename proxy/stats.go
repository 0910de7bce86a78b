package proxy

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"time"

	"etcdops/proxy/control"
	"etcdops/proxy/h2"
	"etcdops/proxy/stats"
)

// Stats returns the proxy's counters.
func (s *Server) Stats() control.Stats {
	http1, http2 := s.h1.Stats.Connections.Load(), s.h2.Stats.Connections.Load()
	requests, waits := s.h1.Stats.Inflight.Load(), s.h1.Stats.Waits.Load()
	st := control.Stats{
		Failed:          s.h1.Stats.Failed.Load() + s.h2.Stats.Failed.Load(),
		Bytes:           control.ByteCount{Received: s.clientBytes.Read.Load(), Sent: s.clientBytes.Written.Load()},
		Refreshes:       []control.Count{{Reason: "ok", Count: s.refreshed.Load()}, {Reason: "failed", Count: s.refreshFailed.Load()}},
		Open:            []control.Count{{Reason: "http", Count: max(requests-waits, 0)}, {Reason: "http_wait", Count: waits}},
		Connections:     []control.Count{{Reason: "http1", Count: http1}, {Reason: "http2", Count: http2}, {Reason: "none", Count: max(int64(s.conns.count())-http1-http2, 0)}},
		ConnectionLimit: s.conns.limit(),
		Certificates:    slices.Concat(certificates("listener", s.listenTLS.Load()), certificates("members", s.memberTLS.Load()), certificates("peers", s.peerTLS.Load())),
		TLSLoads:        s.lastTLSLoads(),
	}
	open := s.h2.Open()
	for _, kind := range h2.Kinds {
		st.Open = append(st.Open, control.Count{Reason: kind, Count: open[kind]})
	}
	for i := range s.counters.Retries {
		st.Retries = append(st.Retries, control.Count{Reason: stats.Cause(i).String(), Count: s.counters.Retries[i].Load()})
	}
	for i := range s.counters.Refusals.Counts {
		st.Refusals = append(st.Refusals, control.Count{Reason: stats.Reason(i).String(), Count: s.counters.Refusals.Counts[i].Load()})
	}
	s.addMembers(&st)
	return st
}

func (s *Server) addMembers(st *control.Stats) {
	requests, connections, bytes := map[control.RequestCount]int64{}, map[control.ConnectionCount]int64{}, map[string]control.ByteCount{}
	counted := map[*stats.Answers]bool{}
	add := func(a *stats.Answers, member string) {
		counted[a] = true
		a.Each(func(api stats.API, method, result string, n int64) {
			requests[control.RequestCount{API: api.String(), Method: method, Result: result, Member: member}] += n
		})
	}
	add(&s.counters.Answers, "none")
	http1, http2 := s.h1.MemberConnections(), s.h2.MemberConnections()
	for _, e := range s.director.Endpoints() {
		member := cmp.Or(e.MemberName, e.MemberID.String())
		connections[control.ConnectionCount{Member: member, Protocol: "http1"}] += int64(http1[e])
		connections[control.ConnectionCount{Member: member, Protocol: "http2"}] += int64(http2[e])
		if counted[e.Answers] {
			continue // already counted with another URL of this member
		}
		add(e.Answers, member)
		sum := bytes[member] // members may have the same name
		bytes[member] = control.ByteCount{Member: member, Received: sum.Received + e.Bytes.Read.Load(), Sent: sum.Sent + e.Bytes.Written.Load()}
	}
	st.Requests, st.MemberConnections, st.MemberBytes = []control.RequestCount{}, []control.ConnectionCount{}, []control.ByteCount{}
	for _, r := range slices.SortedFunc(maps.Keys(requests), func(a, b control.RequestCount) int {
		return cmp.Or(cmp.Compare(a.API, b.API), cmp.Compare(a.Method, b.Method), cmp.Compare(a.Result, b.Result), cmp.Compare(a.Member, b.Member))
	}) {
		r.Count = requests[r]
		st.Requests = append(st.Requests, r)
	}
	for _, c := range slices.SortedFunc(maps.Keys(connections), func(a, b control.ConnectionCount) int {
		return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Protocol, b.Protocol))
	}) {
		c.Count = connections[c]
		st.MemberConnections = append(st.MemberConnections, c)
	}
	for _, member := range slices.Sorted(maps.Keys(bytes)) {
		st.MemberBytes = append(st.MemberBytes, bytes[member])
	}
}

func certificates(use string, conf *tls.Config) []control.Certificate {
	list := []control.Certificate{}
	if conf == nil {
		return list
	}
	for _, c := range conf.Certificates {
		list = append(list, control.Certificate{Use: use, Subject: c.Leaf.Subject.String(), NotAfter: c.Leaf.NotAfter})
	}
	return list
}

// TLSLoaded records that the TLS files for a use, such as "members", were loaded, or why that failed.
func (s *Server) TLSLoaded(use string, err error) {
	load := control.TLSLoad{Use: use, At: time.Now()}
	if err != nil {
		old, _ := s.tlsLoads.Load(use)
		last, _ := old.(control.TLSLoad)
		load.At, load.Error = last.At, err.Error()
	}
	s.tlsLoads.Store(use, load)
}

func (s *Server) lastTLSLoads() []control.TLSLoad {
	list := []control.TLSLoad{}
	for _, load := range s.tlsLoads.Range {
		list = append(list, load.(control.TLSLoad))
	}
	slices.SortFunc(list, func(a, b control.TLSLoad) int { return cmp.Compare(a.Use, b.Use) })
	return list
}
