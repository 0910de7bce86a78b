// Package load runs etcd clients of several kinds and checks that no request fails, no acknowledged
// write is lost or applied twice, and no watch misses an event. Run starts the clients.
package load

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// requestTimeout is much longer than any request takes, even on a busy machine.
	requestTimeout = time.Minute
	// defaultPause leaves some CPU time to the servers.
	defaultPause = 20 * time.Millisecond
)

// Config defines where the clients connect and what they do.
type Config struct {
	// Endpoints are client URLs: http, https or unix. Each gets clients of every kind.
	Endpoints []string
	// Prefix is the prefix of all keys. Each run adds a unique part to it.
	Prefix string
	// Rounds is how many writes and reads each client makes; 0 means until ctx is done.
	Rounds int
	// Pause is the time between two requests of a client; 0 means 20 ms.
	Pause time.Duration
	// ReadOnly makes each client write one key and then only read it.
	ReadOnly bool
	// OnlyGRPC leaves out the client of the JSON gateway. With auth enabled, etcd refuses its
	// requests if they come with a client certificate that has a common name.
	OnlyGRPC bool
	// HTTP2 adds a client of the JSON gateway that keeps an HTTP/2 connection. It needs https.
	HTTP2 bool
	TLS   *tls.Config
	// Username and Password are empty if auth is disabled.
	Username, Password string
	// Tolerate matches errors that don't count as failures. It may be nil.
	Tolerate *regexp.Regexp
}

type loader struct {
	Config
	report  *Report
	working sync.WaitGroup // done once each client has made its first requests
}

// Run runs the clients until ctx is done or each client has done its rounds, and then finishes open
// requests. It calls ready once each client has made its first requests, and logs failures as they
// happen.
//
// Each endpoint gets two clients that keep their connections, and three that make a new connection
// for each request and never retry. Of these three, two use gRPC and one uses HTTP/1.1. Each
// endpoint also gets two watches, one of which ends if its member has no leader.
func Run(ctx context.Context, c Config, ready func()) (*Report, error) {
	l := &loader{Config: c, report: newReport(c.Tolerate)}
	l.Pause = cmp.Or(c.Pause, defaultPause)
	l.Prefix = fmt.Sprintf("%s/%d-%d/", c.Prefix, os.Getpid(), time.Now().UnixNano())
	watching, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWatching()
	first, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var clients, watches sync.WaitGroup
	for _, endpoint := range c.Endpoints {
		names := []string{"first", "second", "connecting", "other connecting", "JSON"}
		ways := []client{nil, nil, l.connecting(endpoint), l.connecting(endpoint), l.gateway(endpoint, nil)}
		if l.OnlyGRPC {
			ways = ways[:len(ways)-1]
		}
		if l.HTTP2 {
			kept := &http.Transport{TLSClientConfig: l.TLS.Clone(), ForceAttemptHTTP2: true}
			defer kept.CloseIdleConnections()
			names, ways = append(names[:len(ways)], "HTTP/2 JSON"), append(ways, l.gateway(endpoint, kept))
		}
		for i := range 2 {
			c, err := l.connect(endpoint, 0)
			if err != nil {
				return nil, err
			}
			defer c.Close()
			ways[i] = c.Do
		}
		before, err := ways[0](first, clientv3.OpGet(l.Prefix))
		if err != nil {
			return nil, fmt.Errorf("first request to %s: %w", endpoint, err)
		}
		for name, ctx := range map[string]context.Context{"watch": watching, "watch with leader": clientv3.WithRequireLeader(watching)} {
			w := l.report.watch(name+" "+endpoint, before.Get().Header.Revision+1)
			l.working.Add(1)
			watches.Go(func() { l.watch(ctx, endpoint, w) })
		}
		for i, c := range ways {
			l.working.Add(1)
			clients.Go(func() { l.loop(ctx, c, names[i]+" client of "+endpoint) })
		}
	}
	go func() {
		l.working.Wait()
		ready()
	}()
	clients.Wait()
	l.report.awaitEvents()
	stopWatching()
	watches.Wait()
	l.report.findLost()
	return l.report, nil
}

func (l *loader) loop(ctx context.Context, c client, name string) {
	working := sync.OnceFunc(l.working.Done)
	defer working()
	acknowledged, key := false, ""
	for i := 0; ctx.Err() == nil && (l.Rounds == 0 || i < l.Rounds); i++ {
		if i == 0 || !l.ReadOnly {
			key = fmt.Sprintf("%s%s/%d", l.Prefix, name, i)
			var res clientv3.OpResponse
			if res, acknowledged = l.request(ctx, c, "put by "+name, clientv3.OpPut(key, "x")); acknowledged {
				l.report.acknowledge(res.Put().Header.Revision, key)
			}
			time.Sleep(l.Pause)
		}
		res, ok := l.request(ctx, c, "get by "+name, clientv3.OpGet(key))
		if ok && acknowledged && len(res.Get().Kvs) == 0 {
			l.report.countLost("get by "+name, key)
		}
		working()
		time.Sleep(l.Pause)
	}
}

func (l *loader) request(ctx context.Context, c client, name string, op clientv3.Op) (res clientv3.OpResponse, ok bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	start := time.Now()
	res, err := c(ctx, op)
	if err != nil && strings.Contains(err.Error(), "invalid auth token") { // a member doesn't know the new token yet
		res, err = c(ctx, op)
	}
	l.report.request(name, time.Since(start), err)
	return res, err == nil
}

// If clientv3 gives up a watch, this counts as a failure, and a new watch continues.
func (l *loader) watch(ctx context.Context, endpoint string, w *watch) {
	working := sync.OnceFunc(l.working.Done)
	defer working()
	c, err := l.connect(endpoint, 0)
	if err != nil {
		l.report.request(w.name, 0, err)
		return
	}
	defer c.Close()
	for ctx.Err() == nil {
		one, cancel := context.WithCancel(ctx)
		for res := range c.Watch(one, l.Prefix, clientv3.WithPrefix(), clientv3.WithRev(w.next()), clientv3.WithCreatedNotify()) {
			if err := res.Err(); err != nil {
				l.report.request(w.name, 0, err)
				continue
			}
			working()
			for _, event := range res.Events {
				w.event(event.Kv.ModRevision, event.Kv.Version, string(event.Kv.Key))
			}
		}
		cancel()
		time.Sleep(l.Pause)
	}
}
