package load

import (
	"fmt"
	"os"
	"regexp"
	"sync"
	"time"
)

// eventTimeout is how long the last events may take to arrive.
const eventTimeout = time.Minute

// Report contains the results of the clients.
type Report struct {
	Requests, Failed, Tolerated int
	// Events is how many events the watches received. Lost counts acknowledged writes that a read
	// or a watch missed. Duplicates counts events that arrived twice or out of order, and keys that
	// were written twice.
	Events, Lost, Duplicates int
	MaxLatency               time.Duration // the duration of the longest successful request

	mu           sync.Mutex
	tolerate     *regexp.Regexp   // matches errors that don't count as failures; may be nil
	acknowledged map[int64]string // revision → key
	last         int64            // highest acknowledged revision
	watches      []*watch
}

func newReport(tolerate *regexp.Regexp) *Report {
	return &Report{tolerate: tolerate, acknowledged: map[int64]string{}}
}

// String returns one line with all results.
func (r *Report) String() string {
	return fmt.Sprintf("requests %d failed %d tolerated %d events %d lost %d duplicates %d longest %v",
		r.Requests, r.Failed, r.Tolerated, r.Events, r.Lost, r.Duplicates, r.MaxLatency.Round(time.Millisecond))
}

// Consistent reports whether the watches saw each acknowledged write exactly once.
func (r *Report) Consistent() bool { return r.Events > 0 && r.Lost+r.Duplicates == 0 }

func (r *Report) printf(format string, args ...any) {
	fmt.Fprintln(os.Stderr, time.Now().Format("15:04:05.000000"), fmt.Sprintf(format, args...))
}

func (r *Report) request(name string, took time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Requests++
	switch {
	case err == nil:
		r.MaxLatency = max(r.MaxLatency, took)
		return
	case r.tolerate != nil && r.tolerate.MatchString(err.Error()):
		r.Tolerated++
	default:
		r.Failed++
	}
	r.printf("%s failed after %v: %v", name, took, err)
}

// countLost counts and logs an acknowledged write that a read missed.
func (r *Report) countLost(name, key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Lost++
	r.printf("%s: %s was written, but doesn't exist", name, key)
}

func (r *Report) acknowledge(revision int64, key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acknowledged[revision] = key
	r.last = max(r.last, revision)
}

// watch contains the events that a watch has received.
type watch struct {
	report      *Report
	name        string
	first, last int64 // revisions
	seen        map[int64]string
}

func (r *Report) watch(name string, first int64) *watch {
	w := &watch{report: r, name: name, first: first, last: first - 1, seen: map[int64]string{}}
	r.watches = append(r.watches, w)
	return w
}

// next returns the revision at which the watch continues.
func (w *watch) next() int64 {
	w.report.mu.Lock()
	defer w.report.mu.Unlock()
	return w.last + 1
}

// Each write has its own revision, and version 1 unless the key was written twice.
func (w *watch) event(revision, version int64, key string) {
	r := w.report
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Events++
	if revision <= w.last || version != 1 {
		r.Duplicates++
		r.printf("%s: event %d of %s, version %d, came after event %d", w.name, revision, key, version, w.last)
	}
	w.last = max(w.last, revision)
	w.seen[revision] = key
}

// awaitEvents waits up to eventTimeout for each watch to see the last acknowledged write.
func (r *Report) awaitEvents() {
	for _, w := range r.watches {
		for limit := time.Now().Add(eventTimeout); w.next() <= r.last && time.Now().Before(limit); {
			time.Sleep(defaultPause)
		}
	}
}

func (r *Report) findLost() {
	for _, w := range r.watches {
		for revision, key := range r.acknowledged {
			if revision >= w.first && w.seen[revision] != key {
				r.Lost++
				r.printf("%s: event %d of %s is lost", w.name, revision, key)
			}
		}
	}
}
