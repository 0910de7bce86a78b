//go:build linux

package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"etcdops/scripts/testkit/load"
)

const (
	failedRequests = "failed requests %"
	missedEvents   = "missed or repeated events"
	maxRequestTime = "longest request ms"
)

func promotion(ctx context.Context, l *lab, r *result) error {
	promote := func(ctx context.Context, l *lab) error {
		variants, err := l.startVariants(ctx, r, "etcdops etcd", "", ours)
		if err != nil {
			return err
		}
		return r.underLoad(ctx, variants, func() error {
			p, err := l.start(ctx, "promote", "etcdops proxy promote m2 --data-dir etcdops.etcd --initial-advertise-peer-urls "+variants[1].port("2380")+
				" --etcd embedded --yes -- --unsafe-no-fsync --log-level error")
			if err != nil {
				return err
			}
			<-p.done
			// Keep the clients running while the member serves them.
			return errors.Join(p.failure(), pause(ctx, time.Second))
		})
	}
	for r.round = range r.rounds {
		if err := l.inLab(ctx, promote); err != nil {
			return err
		}
	}
	return nil
}

// underLoad runs an action while clients use each variant. It adds the duration of the longest request,
// the percentage of failed requests, and the number of events that watches missed or repeated.
func (r *result) underLoad(ctx context.Context, variants []*variant, action func() error) error {
	working, stop := context.WithCancel(ctx)
	defer stop()
	reports, errs := make([]*load.Report, len(variants)), make([]error, len(variants))
	var ready, all sync.WaitGroup
	for i, v := range variants {
		c := load.Config{Endpoints: []string{v.url()}, TLS: v.tls, Prefix: "load"}
		ready.Add(1)
		begun := sync.OnceFunc(ready.Done)
		all.Go(func() {
			defer begun()
			reports[i], errs[i] = load.Run(working, c, begun)
		})
	}
	ready.Wait()
	err := action()
	stop()
	all.Wait()
	if err := errors.Join(append(errs, err)...); err != nil {
		return err
	}
	for i, v := range variants {
		r.add(v.name, maxRequestTime, milliseconds(reports[i].MaxLatency))
		r.add(v.name, failedRequests, 100*float64(reports[i].Failed)/float64(reports[i].Requests))
		r.add(v.name, missedEvents, float64(reports[i].Lost+reports[i].Duplicates))
	}
	return nil
}
