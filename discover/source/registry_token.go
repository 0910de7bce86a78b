package source

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/remote"
)

// registryPrefix is the prefix of the keys of v3 discovery
// (server/etcdserver/api/v3discovery/discovery.go).
const registryPrefix = "/_etcd/registry"

// tokenRegistry reads a registry over the v3 API, with Range and Watch only. It tries one endpoint
// after another until one answers.
type tokenRegistry struct {
	service   Service
	endpoints []string         // the first is asked first; after a failure, it moves to the end
	client    *clientv3.Client // the client of the first endpoint; may be nil
	revision  int64            // etcd's revision at the last call of fetch
}

func (r *tokenRegistry) close() {
	if r.client != nil {
		_ = r.client.Close() // no request is in progress
		r.client = nil
	}
}

func (r *tokenRegistry) fetch(ctx context.Context) (*Registry, error) {
	var causes []string
	for untried := len(r.endpoints); untried > 0; untried-- {
		registry, err := r.fetchFromFirst(ctx, untried)
		if err == nil || errors.As(err, new(*RegistryError)) {
			return registry, err
		}
		r.close()
		causes = append(causes, r.endpoints[0]+": "+remote.Cause(err))
		r.endpoints = slices.Concat(r.endpoints[1:], r.endpoints[:1])
	}
	return nil, errors.New(strings.Join(causes, "; "))
}

// fetchFromFirst reads the registry at the first endpoint. All untried endpoints share the remaining
// time.
func (r *tokenRegistry) fetchFromFirst(ctx context.Context, untried int) (*Registry, error) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/time.Duration(untried))
	defer cancel()

	if r.client == nil {
		d := r.service.Client
		d.TLS, d.WaitForReady = r.service.TLS, true
		connectCtx, cancel := context.WithTimeout(ctx, d.DialTimeout+r.service.RequestTimeout)
		defer cancel()
		c, _, err := d.Probe(connectCtx, endpointURL(r.endpoints[0], d.TLS != nil))
		if err != nil {
			return nil, err
		}
		r.client = c
	}

	ctx, cancel = context.WithTimeout(ctx, r.service.RequestTimeout)
	defer cancel()
	// Like etcd, read only the keys that every discovery user must be allowed to read.
	size, err := r.client.Get(ctx, r.prefix()+"_config/size")
	var entries *clientv3.GetResponse
	if err == nil {
		entries, err = r.client.Get(ctx, r.prefix()+"members/", clientv3.WithPrefix())
	}
	switch {
	case status.Code(err) == codes.Unimplemented:
		return nil, notDiscovery(r.endpoints[0] + " does not speak etcd's v3 API")
	case remote.IsDenied(err):
		return nil, fmt.Errorf("%s: check --discovery-user", remote.Cause(err))
	case err != nil:
		return nil, err
	case len(size.Kvs)+len(entries.Kvs) == 0:
		return nil, ErrTokenNotFound
	}

	r.revision = entries.Header.GetRevision()
	var members []Registration
	for _, kv := range entries.Kvs {
		if value := strings.TrimSpace(string(kv.Value)); strings.Contains(value, "=") { // like clusterInfo.add in etcd
			members = append(members, newRegistration(path.Base(string(kv.Key)), value, uint64(kv.CreateRevision)))
		}
	}
	wanted := ""
	if len(size.Kvs) > 0 {
		wanted = string(size.Kvs[0].Value)
	}
	return newRegistry(wanted, members)
}

func (r *tokenRegistry) prefix() string {
	return path.Join(registryPrefix, r.service.Token) + "/"
}

func (r *tokenRegistry) await(ctx context.Context) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	for answer := range r.client.Watch(ctx, r.prefix()+"members/", clientv3.WithPrefix(), clientv3.WithRev(r.revision+1)) {
		if answer.Err() != nil || len(answer.Events) > 0 {
			return
		}
	}
}
