// Package smoke uses an endpoint as a client does, for "etcdops proxy smoke-test". Call [Test.Run], and then print
// [Report.Page] and return [Report.Failure].
package smoke

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// DefaultPrefix is the start of the key, unless the operator chooses another one.
const DefaultPrefix = "/etcdops/smoke-test/"

// timeout limits all steps at one endpoint. It is longer than etcd's own limit of 7 s, whose error says more. It is
// also the lease's TTL, so the key can't expire during the test.
const timeout = 10 * time.Second

// Test says what to prove.
type Test struct {
	Access   remote.Access // the TLS settings and the login
	Prefix   string        // the start of the random key
	ReadOnly bool          // writes must be refused
	Expected member.Member // the cluster ID and the member ID that must answer; 0 = any
}

// Report is the result of a Test.
type Report struct {
	Passed    bool       `json:"passed"`
	ReadOnly  bool       `json:"read_only"` // --read-only was set
	Endpoints []Endpoint `json:"endpoints"`
}

// Endpoint is the result at one client URL.
type Endpoint struct {
	URL        string           `json:"url"`
	ClusterID  member.ClusterID `json:"cluster_id"`
	Key        string           `json:"key"` // the random key that was used at this URL
	Steps      []Step           `json:"steps"`
	FailedStep StepName         `json:"failed_step,omitempty"`
	Error      string           `json:"error,omitempty"`

	cause error // the error whose text is in Error
}

// Step is one request, and what became of it.
type Step struct {
	Name    StepName `json:"name"`
	Outcome Outcome  `json:"outcome"`
	Seconds float64  `json:"seconds"`
}

// Outcome says how a step has ended.
type Outcome string

// The outcomes.
const (
	OK      Outcome = "ok"
	Refused Outcome = "refused" // as a read-only test requires
	Failed  Outcome = "failed"
	Skipped Outcome = "skipped" // an earlier step has failed
)

// Run tests all endpoints at the same time. Each must pass: an endpoint that works says nothing about the others,
// which may even belong to another cluster.
func (t Test) Run(ctx context.Context, urls ...string) *Report {
	r := &Report{ReadOnly: t.ReadOnly, Endpoints: make([]Endpoint, len(urls))}
	var running sync.WaitGroup
	for i, url := range urls {
		running.Go(func() { r.Endpoints[i] = t.runAt(ctx, url) })
	}
	running.Wait()
	r.Passed = len(r.failed()) == 0
	return r
}

func (t Test) runAt(ctx context.Context, url string) Endpoint {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s := &session{Test: t, url: url, key: t.Prefix + rand.Text(), value: rand.Text()}
	defer s.close(ctx)

	e := Endpoint{URL: url, Key: s.key}
	for _, next := range s.plan() {
		if e.cause != nil {
			e.Steps = append(e.Steps, Step{Name: next.name, Outcome: Skipped})
			continue
		}
		began := time.Now()
		err := next.run(s.withToken(ctx))
		e.record(next, time.Since(began), err)
	}
	e.ClusterID = s.clusterID
	return e
}

// record judges what a request has returned, and adds it to the steps.
func (e *Endpoint) record(r request, took time.Duration, err error) {
	step := Step{Name: r.name, Outcome: r.want, Seconds: took.Seconds()}
	e.cause = judge(r.want, err)
	if e.cause != nil {
		step.Outcome, e.FailedStep, e.Error = Failed, r.name, e.cause.Error()
	}
	e.Steps = append(e.Steps, step)
}

// judge returns nil if a request that has returned err has the wanted outcome.
func judge(want Outcome, err error) error {
	switch {
	case want == OK:
		return err
	case err == nil:
		return errAcceptsWrites
	case isRefusal(err):
		return nil
	}
	return fmt.Errorf("%w: %w", errOtherCause, err)
}

// NeedsLogin reports whether a step was denied, and all endpoints belong to one cluster.
func (r *Report) NeedsLogin() bool {
	return slices.ContainsFunc(r.Endpoints, func(e Endpoint) bool { return remote.IsDenied(e.cause) }) &&
		!slices.ContainsFunc(r.Endpoints, func(e Endpoint) bool { return e.ClusterID != r.Endpoints[0].ClusterID })
}

func (r *Report) failed() []Endpoint {
	return slices.DeleteFunc(slices.Clone(r.Endpoints), func(e Endpoint) bool { return e.cause == nil })
}
