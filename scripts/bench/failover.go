//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// The metrics of the failover load. Each follows the name of a fault.
const (
	electionTime = ": election, ms"
	medianStall  = ": median stall, ms"
	addedStall   = ": median stall minus election, ms"
	maxStall     = ": longest stall, ms"
	failedWrites = ": failed writes"
	lostLeases   = ": lost leases"
)

// failoverLoads returns the load with all faults, and an extra load for each of them.
func failoverLoads() []*workload {
	all := []*workload{failoverLoad("failover", allFailoverFaults()...)}
	for _, f := range allFailoverFaults() {
		one := failoverLoad(f.name, f)
		one.extra = true
		all = append(all, one)
	}
	return all
}

// failoverLoad returns a load that measures what the given faults cost ordinary programs.
func failoverLoad(name string, faults ...failoverFault) *workload {
	load := &workload{
		name: name, summary: "The leader of three members is lost. Each variant has 12 programs that hold a lease, watch a key and send one write at a time",
		run:    func(ctx context.Context, l *lab, r *result) error { return failover(ctx, l, r, faults) },
		rounds: 3, time: 18 * time.Second, keepLimits: true,
	}
	for _, f := range faults {
		load.limits = append(load.limits,
			limit{metric: f.name + addedStall, atMost: 1500},
			limit{metric: f.name + failedWrites, atMost: 0.25, of: withoutProxy},
			limit{metric: f.name + lostLeases, atMost: 0},
		)
	}
	return load
}

// failover measures one fault after another, so that their clusters don't compete for the CPU.
func failover(ctx context.Context, l *lab, r *result, faults []failoverFault) error {
	haproxy, err := l.program(ctx, "haproxy") // it can't be downloaded in a namespace
	if err != nil {
		return fmt.Errorf("haproxy: %w", err)
	}
	if haproxy == "" {
		r.notes = append(r.notes, "haproxy is not available on this machine.")
	}
	for r.round = range r.rounds {
		for _, f := range faults {
			err := l.inLab(ctx, func(ctx context.Context, l *lab) error { return r.measureInNamespaces(ctx, l, r.time, f.name) })
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// measure runs in a network namespace. All variants use one cluster at the same time, so they have the same election.
func (f failoverFault) measure(ctx context.Context, l *lab, r *result) error {
	l.directPeers = true
	members, err := l.startMembers(ctx, 3, "etcdops etcd", "")
	if err != nil {
		return err
	}
	routes, err := l.startFailoverRoutes(ctx, members)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	applications := make([][]*application, len(routes))
	for n := range faultClients {
		for i, route := range routes {
			a, err := startApplication(working, route.endpoints, fmt.Sprint(route.name, "/", n))
			if err != nil {
				return fmt.Errorf("%s: %w", route.name, err)
			}
			applications[i] = append(applications[i], a)
		}
		_ = pause(ctx, applicationTTL/3/faultClients) // each variant's renewals are spread in the same way
	}
	_ = pause(ctx, beforeFault)
	election, err := f.causeElection(ctx, l, members)
	if err != nil {
		return err
	}
	_ = pause(ctx, r.time-election)
	stop()
	for i, route := range routes {
		f.addFigures(r, route.name, election, applications[i])
	}
	return ctx.Err()
}

// startFailoverRoutes is like startRoutes. It adds HAProxy and the older etcdops, if the bench has them.
func (l *lab) startFailoverRoutes(ctx context.Context, members []*variant) ([]route, error) {
	routes, _, err := l.startRoutes(ctx, members, "HOST:2379")
	if err != nil {
		return nil, err
	}
	if l.programs[before] != "" {
		v, err := l.startProxyForAll(ctx, members[0], before, "")
		if err != nil {
			return nil, fmt.Errorf("%s: %w", before, err)
		}
		routes = slices.Insert(routes, 1, route{v.name, []string{v.address}})
	}
	if l.programs["haproxy"] != "" {
		v, err := l.startBalancer(ctx, members)
		if err != nil {
			return nil, fmt.Errorf("haproxy: %w", err)
		}
		routes = slices.Insert(routes, 1, route{v.name, []string{v.address}})
	}
	return routes, nil
}

// addFigures waits until a variant's applications have stopped, and adds their figures.
func (f failoverFault) addFigures(r *result, variant string, election time.Duration, applications []*application) {
	var stalls []float64
	var failed, lost int
	for _, a := range applications {
		a.running.Wait()
		stalls = append(stalls, milliseconds(a.stall))
		failed += a.failed
		if a.lostLease {
			lost++
		}
	}
	r.add(variant, f.name+electionTime, milliseconds(election))
	r.add(variant, f.name+medianStall, median(stalls))
	r.add(variant, f.name+addedStall, median(stalls)-milliseconds(election))
	r.add(variant, f.name+maxStall, slices.Max(stalls))
	r.add(variant, f.name+failedWrites, float64(failed))
	r.add(variant, f.name+lostLeases, float64(lost))
}
