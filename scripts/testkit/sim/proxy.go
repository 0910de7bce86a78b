package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"etcdops/discover/member"
	"etcdops/proxy"
	"etcdops/proxy/director"
	"etcdops/proxy/ports"
	"etcdops/scripts/testkit/memnet"
	"etcdops/scripts/testkit/sim/model"
)

// These are the defaults of "proxy start".
var (
	refreshInterval = 30 * time.Second
	defaultOptions  = proxy.Options{FailureWait: 5 * time.Second, DrainTimeout: 5 * time.Second, Limits: director.Limits{
		DialTimeout: time.Second, WriteTimeout: 5 * time.Second, MaxStreams: 10000, MaxHeaderBytes: 64 << 10,
		HeaderTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute,
	}}
)

// Proxy is the product's server, with its director and both relays.
type Proxy struct {
	*proxy.Server
	URL string

	w       *World
	process *memnet.Process
	source  *source
	stop    func()
}

func (w *World) startProxy() {
	p, logger := &Proxy{w: w, process: w.machine.Start()}, w.timeline.logger()
	l := p.process.Listen(23790)
	p.URL = "http://" + l.Addr().String()
	p.Server = &proxy.Server{
		Options: defaultOptions, Network: p.process, Logger: logger, Members: proxy.NewMemberList(refreshInterval, logger),
		Ports: ports.NewGroup(w.Context(), logger, &ports.Listener{Listener: l, URL: p.URL}),
	}
	p.ReadOnly, p.Prefer.None = w.config.ReadOnly, w.config.Prefer == "none"
	p.SkipLeaderCheck = w.config.SkipLeaderCheck
	if !p.Prefer.None {
		p.Prefer.Names = strings.Fields(w.config.Prefer)
	}
	p.source = &source{cluster: w.Cluster, client: http.Client{
		Transport: &http.Transport{DialContext: w.machine.Start().DialContext, DisableKeepAlives: true}, Timeout: time.Second,
	}}
	if w.Proxy != nil {
		p.source.edit.Store(w.Proxy.source.edit.Load())
	}
	p.Members.Source = p.source
	if err := p.Start(w.Context()); err != nil {
		w.Fatal(err)
	}
	ctx, cancel := context.WithCancel(w.Context())
	var following sync.WaitGroup
	following.Go(func() { p.Members.Follow(ctx) })
	p.stop = sync.OnceFunc(func() {
		cancel()
		following.Wait()
		p.Stop(w.Context())
	})
	w.Proxy = p
}

// UsesAll reports whether the proxy knows the voters, and has no reason to avoid one.
func (p *Proxy) UsesAll() bool {
	endpoints := p.Members.Status().Endpoints
	return len(endpoints) == len(p.w.Cluster.Voters()) && !slices.ContainsFunc(endpoints, func(e member.Endpoint) bool { return !e.Used || e.Why != "" })
}

// Endpoint returns what the status says about a member's client URL, or the zero value.
func (p *Proxy) Endpoint(m *model.Member) member.Endpoint {
	for _, e := range p.Members.Status().Endpoints {
		if e.URL == m.ClientURL() {
			return e
		}
	}
	return member.Endpoint{}
}

// Logged returns how often the log has this message.
func (p *Proxy) Logged(message string) int {
	return strings.Count(p.w.timeline.String(), fmt.Sprintf("msg=%q", message))
}

// EditList changes each member list before the proxy gets it. The fault's start and its end each take 20 ms, in which
// a proxy with healthy members refreshes its list and probes new ones.
func (w *World) EditList(what string, edit func(*member.List)) *Fault {
	set := func(to *func(*member.List)) func() {
		return func() {
			w.Proxy.source.edit.Store(to)
			w.Proxy.Members.RefreshSoon()
			w.Sleep(20 * time.Millisecond)
		}
	}
	return w.fault("the member list "+what, set(&edit), set(nil))
}

// Hide leaves a member out of the list. It must have no clients yet. When the fault ends, it is a new member to the proxy.
func (w *World) Hide(m *model.Member) *Fault {
	f := w.EditList("lacks "+m.Name, func(list *member.List) {
		list.Members = slices.DeleteFunc(list.Members, func(listed member.Member) bool { return listed.Name == m.Name })
	})
	f.isHarmless = true
	return f
}

// source stands in for package discover. It takes the member list from the first peer URL that answers.
type source struct {
	cluster   *model.Cluster
	client    http.Client
	refreshes atomic.Int64
	edit      atomic.Pointer[func(*member.List)]
}

// Refresh implements proxy.Source.
func (s *source) Refresh(context.Context) (list member.List, err error) {
	s.refreshes.Add(1)
	for _, m := range s.cluster.Members {
		var response *http.Response
		if response, err = s.client.Get(m.PeerURL() + "/members"); err == nil {
			defer response.Body.Close()
			list = member.List{ClusterID: model.ClusterID, At: time.Now()}
			err = json.NewDecoder(response.Body).Decode(&list.Members)
			break
		}
	}
	if edit := s.edit.Load(); edit != nil && err == nil {
		(*edit)(&list)
	}
	return list, err
}

// Accept implements proxy.Source.
func (*source) Accept(context.Context, member.ClusterID) error { return errors.ErrUnsupported }
