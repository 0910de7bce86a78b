//go:build linux

// Package lives plays the plans of package life with real members and proxies, each on its own machine. Start with [Play].
//
// actions.go has what an operator does in a step, and duties.go what is checked after it. marks.go has both for
// members that have gone back.
package lives

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"etcdops/scripts/claims/lab"
	"etcdops/scripts/testkit/life"
)

// The size of a life.
const (
	proxyCount = 4
	stepCount  = 25
)

// Config is the same for all seeds.
type Config struct {
	Etcdops  string    // the path of the binary
	Etcds    lab.Etcds // the seeds use them in turn
	Dir      string    // each seed gets a directory in it
	KeepLogs bool      // of a seed that fails
}

// site is what the machines of a seed share.
type site struct {
	dir     string // for all files
	etcdops string
	etcd    lab.Etcd
	log     lab.Transcript
}

// player is the run of one seed.
type player struct {
	*site
	result  *Result
	nodes   map[int]*node // by the plan's numbers
	proxies []*proxy
}

// Play plays the life of a seed until a step fails, and cleans up after it.
func Play(ctx context.Context, config Config, seed int) *Result {
	began := time.Now()
	s := &site{
		dir:     filepath.Join(config.Dir, fmt.Sprint(seed)),
		etcdops: config.Etcdops,
		etcd:    config.Etcds[seed%len(config.Etcds)],
	}
	defer os.RemoveAll(s.dir)
	r := &Result{Seed: seed, minor: s.etcd.Minor}
	p := &player{site: s, result: r, nodes: map[int]*node{}}
	r.Err = p.play(ctx, life.New(seed, proxyCount, stepCount))
	r.transcript, r.time = s.log.String(), time.Since(began)
	if r.Err != nil && config.KeepLogs {
		kept, err := s.log.KeepLogs(s.dir, seed)
		r.logs, r.Err = kept, errors.Join(r.Err, err)
	}
	return r
}

func (p *player) play(ctx context.Context, plan life.Life) error {
	network, err := lab.NewNetwork(ctx)
	if err != nil {
		return err
	}
	defer network.Close()
	defer p.killAll()
	if err := p.build(ctx, network, plan); err != nil {
		return fmt.Errorf("set up: %w", err)
	}
	var before life.Cluster
	for _, step := range plan.Steps {
		p.log.Printf("%v", step)
		p.result.steps = append(p.result.steps, step.String())
		if err := p.act(ctx, before, step); err != nil {
			return fmt.Errorf("%v wasn't completed: %w", step, err)
		}
		if err := p.check(ctx, step); err != nil {
			return fmt.Errorf("after %v: %w", step, err)
		}
		before = step.Cluster
	}
	return nil
}

// build creates the machines and the directory. It starts no process.
func (p *player) build(ctx context.Context, network *lab.Network, plan life.Life) error {
	for number := 1; number <= life.Machines; number++ {
		machine, err := network.Add(ctx)
		if err != nil {
			return err
		}
		p.nodes[number] = &node{host: host{site: p.site, Machine: machine, name: fmt.Sprint("m", number)}}
	}
	for index, planned := range plan.Proxies {
		machine, err := network.Add(ctx)
		if err != nil {
			return err
		}
		source := initialCluster(p.nodesAt(planned.Named))
		if planned.ByClient {
			source = endpoints(p.nodesAt(planned.Named))
		}
		p.proxies = append(p.proxies, &proxy{host: host{site: p.site, Machine: machine, name: fmt.Sprint("proxy", index)}, source: source})
	}
	return os.Mkdir(p.dir, 0o700)
}

func (p *player) killAll() {
	for _, x := range p.proxies {
		x.stop(syscall.SIGKILL)
	}
	for _, n := range p.nodes {
		n.stop(syscall.SIGKILL)
	}
}

func (p *player) nodesAt(machines []int) (nodes []*node) {
	for _, number := range machines {
		nodes = append(nodes, p.nodes[number])
	}
	return nodes
}

// initialCluster returns the flag that names the nodes by their peer URLs.
func initialCluster(nodes []*node) string {
	var entries []string
	for _, n := range nodes {
		entries = append(entries, n.name+"="+n.url(peerPort))
	}
	return "--initial-cluster=" + strings.Join(entries, ",")
}

// endpoints returns the flag that names the nodes by their client URLs.
func endpoints(nodes []*node) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.url(clientPort))
	}
	return "--endpoints=" + strings.Join(urls, ",")
}
