//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"etcdops/scripts/testkit/peers"
)

// variant is a way from the clients to the cluster: direct, or through a proxy.
type variant struct {
	name     string
	address  string // host:port
	v2       bool   // clients use the v2 API
	json     bool   // clients use the JSON gateway
	idle     bool   // no requests are sent to it
	tls      *tls.Config
	conns    int // number of connections for all streams; 0 = the load's number
	proxy    *process
	etcd     *process // a member behind the variant
	listener *process // "proxy requests" for the proxy
	machine  machine  // of a member that has its own
}

const (
	ours     = "etcdops"  // the limits are for this variant
	before   = "before"   // an older etcdops: see -against
	listened = "listened" // etcdops while a command listens: see -against
)

var commands = map[string]string{
	ours:         "etcdops proxy start --initial-cluster CLUSTER --data-dir NAME.etcd --listen-client-urls http://HOST:2379",
	unchecked:    "etcdops proxy start --initial-cluster CLUSTER --data-dir NAME.etcd --listen-client-urls http://HOST:2379 --skip-leader-check",
	before:       "before proxy start --initial-cluster CLUSTER --data-dir NAME.etcd --listen-client-urls http://HOST:2379",
	"gateway":    "etcdops etcd gateway start --endpoints MEMBER --listen-addr HOST:2379",
	"grpc-proxy": "etcdops etcd grpc-proxy start --endpoints MEMBER --listen-addr HOST:2379",
	"v2-proxy":   "etcd-3.5 --proxy on --initial-cluster CLUSTER --data-dir NAME.etcd --log-level error --listen-client-urls http://HOST:2379",
	"haproxy":    "haproxy -db -q -f haproxy.cfg",
}

// haproxyConfig makes HAProxy share its connections to etcd as much as possible, with as many
// streams on each as etcd allows.
const haproxyConfig = `global
	nbthread CORES
	maxconn 8000
	tune.h2.max-concurrent-streams 10000
defaults
	mode http
	timeout connect 5s
	timeout client 1h
	timeout server 1h
	option http-keep-alive
	http-reuse always
frontend clients
	bind HOST:2379 PROTOCOL
	default_backend etcd
backend etcd
	server m1 MEMBER PROTOCOL
`

// memberFlags are the flags that all members have: see expand.
const memberFlags = "--name NAME --data-dir NAME.etcd --log-level error --unsafe-no-fsync" +
	" --listen-client-urls http://HOST:2379 --advertise-client-urls http://HOST:2379 --initial-advertise-peer-urls http://HOST:2380"

// startMembers starts a cluster with members m1 to mN, and returns a direct variant for each.
func (l *lab) startMembers(ctx context.Context, count int, program, flags string) (members []*variant, err error) {
	var hosts, cluster []string
	targets := map[string]string{}
	for n := range count {
		hosts = append(hosts, l.host())
		peerURL := fmt.Sprintf("http://%s:2380", hosts[n])
		cluster, targets[peerURL] = append(cluster, fmt.Sprintf("m%d=%s", n+1, peerURL)), hosts[n]+":12380"
	}
	l.cluster, l.member = strings.Join(cluster, ","), hosts[0]+":2379"
	peerPort := 12380
	if l.directPeers {
		peerPort = 2380
	} else if l.network, err = peers.NewNetwork(ctx, targets); err != nil {
		return nil, err
	}
	var secure *tls.Config
	if strings.Contains(flags, serveTLS) {
		if secure, err = l.makeCerts(hosts); err != nil {
			return nil, err
		}
	}
	for n, host := range hosts {
		name := fmt.Sprintf("m%d", n+1)
		command := fmt.Sprintf("%s %s --listen-peer-urls http://HOST:%d --initial-cluster %s %s", program, memberFlags, peerPort, l.cluster, flags)
		p, err := l.start(ctx, name, expand(command, name, host))
		if err != nil {
			return nil, err
		}
		members = append(members, &variant{name: "direct", address: host + ":2379", etcd: p, tls: secure, json: l.json, v2: strings.Contains(flags, "--enable-v2")})
	}
	return members, l.awaitAll(ctx, members)
}

// awaitAll blocks until all members serve requests.
func (l *lab) awaitAll(ctx context.Context, members []*variant) error {
	for _, m := range members {
		if err := l.until(ctx, m.ready); err != nil {
			return fmt.Errorf("%s doesn't serve: %w\n%s", m.etcd.name, err, m.etcd.endOfLog())
		}
	}
	return nil
}

// expand replaces NAME and HOST with a member's name and IP address, and SPARE with a second address
// that nobody else uses.
func expand(text, name, host string) string {
	spare := net.ParseIP(host).To4()
	spare[2] += 128
	return strings.NewReplacer("NAME", name, "HOST", host, "SPARE", spare.String()).Replace(text)
}

// expandAll expands the text once for each member.
func expandAll(members []*variant, text string) (texts []string) {
	for _, m := range members {
		texts = append(texts, expand(text, m.etcd.name, strings.TrimSuffix(m.address, ":2379")))
	}
	return texts
}

// startProxy starts a proxy for the same kind of clients as the given direct variant. If the command is
// empty, commands[name] is used.
func (l *lab) startProxy(ctx context.Context, direct *variant, name, command string) (*variant, error) {
	return l.startProxyAt(ctx, l.host(), direct, name, command)
}

// startProxyAt is like startProxy, for a proxy that listens on the given host.
func (l *lab) startProxyAt(ctx context.Context, host string, direct *variant, name, command string) (*variant, error) {
	v := *direct
	v.name, v.address = name, host+":2379"
	protocol := "proto h2"
	if v.v2 || v.json {
		protocol = ""
	}
	fill := strings.NewReplacer("NAME", name, "HOST", host, "MEMBER", l.member, "CLUSTER", l.cluster, "PROTOCOL", protocol, "CORES", fmt.Sprint(runtime.NumCPU()))
	err := os.WriteFile(filepath.Join(l.dir, "haproxy.cfg"), []byte(fill.Replace(haproxyConfig+l.haproxyTuning)), 0o600)
	if err != nil {
		return nil, err
	}
	if v.proxy, err = l.start(ctx, name, fill.Replace(cmp.Or(command, commands[name]))); err != nil {
		return nil, err
	}
	return &v, l.until(ctx, v.ready)
}

func (l *lab) startVariants(ctx context.Context, r *result, program, flags string, proxies ...string) ([]*variant, error) {
	variants, err := l.startMembers(ctx, 1, program, flags)
	if err != nil {
		return nil, err
	}
	if l.programs[before] != "" {
		proxies = []string{before, ours}
		if r.keepRivals {
			proxies = []string{"gateway", "haproxy", before, ours}
		}
	}
	for _, name := range proxies {
		if !l.isAvailable(ctx, r, name) {
			continue
		}
		v, err := l.startProxy(ctx, variants[0], name, "")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		variants = append(variants, v)
	}
	if l.programs[before] != "" && slices.Contains(listenedLoads, r.name) {
		v, err := l.startListened(ctx, variants[0])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", listened, err)
		}
		variants = append(variants, v)
	}
	return variants, nil
}

// isAvailable reports whether a variant's program exists for this machine. If not, it adds a note to the result.
func (l *lab) isAvailable(ctx context.Context, r *result, name string) bool {
	if path, err := l.program(ctx, strings.Fields(commands[name])[0]); err == nil && path == "" {
		r.notes = append(r.notes, name+" is not available on this machine.")
		return false
	}
	return true
}

// startListened starts etcdops and "proxy requests", and waits until the proxy sends to the command.
func (l *lab) startListened(ctx context.Context, direct *variant) (*variant, error) {
	v, err := l.startProxy(ctx, direct, listened, commands[ours])
	if err != nil {
		return nil, err
	}
	if v.listener, err = l.start(ctx, "listener", "etcdops proxy requests --data-dir "+listened+".etcd >/dev/null"); err != nil {
		return nil, err
	}
	return v, l.until(ctx, func(context.Context) error {
		log, err := os.ReadFile(v.listener.log)
		if err == nil && !strings.Contains(string(log), "Listening to") {
			err = errors.New("the listener isn't listening")
		}
		return err
	})
}

func (v *variant) url() string {
	if v.tls != nil {
		return "https://" + v.address
	}
	return "http://" + v.address
}

// port returns the URL of another port of the same host.
func (v *variant) port(port string) string {
	return "http://" + strings.Replace(v.address, "2379", port, 1)
}

// ready returns nil if the variant serves requests. An idle variant only has to listen.
func (v *variant) ready(ctx context.Context) error {
	if v.idle {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", v.address)
		if err == nil {
			err = c.Close()
		}
		return err
	}
	_, err := v.connect(ctx, 1, 1)
	return err
}
