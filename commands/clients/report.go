package clients

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"etcdops/discover/quote"
)

// Report is the result of "proxy clients". It has either Clients or Keys.
type Report struct {
	Host    string    `json:"host"`
	Began   time.Time `json:"began"`
	Seconds float64   `json:"seconds"`
	Counts
	RequestsPerSecond float64 `json:"requests_per_second"`
	Dropped           int64   `json:"dropped"` // requests that aren't counted, because the command was too slow
	Unread            int64   `json:"unread"`  // requests that --key couldn't select, because their keys are unknown
	// UnreadClients are the clients with unknown keys, the busiest first. It is only set with --key or --by key.
	UnreadClients []Unread `json:"unread_clients,omitempty"`
	Largest       Largest  `json:"largest_response,omitzero"`
	Clients       []Row    `json:"clients,omitzero"`
	Keys          []Row    `json:"keys,omitzero"`

	isFiltered bool // --key was given
}

// Unread is a client with requests or open streams whose keys are unknown.
type Unread struct {
	Client
	Requests int64 `json:"requests"`
}

// Largest is the request with the largest response, except for watches and other streams without an end.
type Largest struct {
	Client
	Call  string `json:"call"`
	Keys  string `json:"keys"` // the key or range, as "proxy requests" shows it
	Bytes int64  `json:"bytes"`
}

// Row is a client or a key prefix.
type Row struct {
	Client
	Prefix string `json:"prefix,omitempty"`
	Counts
	RequestsPerSecond float64  `json:"requests_per_second"`
	WritesPerSecond   float64  `json:"writes_per_second"`
	P99Seconds        float64  `json:"p99_seconds,omitempty"` // the latency, without watches, locks and other lasting calls
	Mostly            string   `json:"mostly"`
	APIs              []string `json:"apis"`
	Certificates      []string `json:"certificates"` // the common names of the client certificates
	Calls             []Call   `json:"calls"`        // the most frequent calls
}

// Call is one call of a client with one prefix. In the row of a prefix, it has the client instead.
type Call struct {
	Call          string `json:"call"`
	Prefix        string `json:"prefix,omitempty"`
	Client        string `json:"client,omitempty"`
	Requests      int64  `json:"requests"`
	Watches       int64  `json:"watches"`
	ResponseBytes int64  `json:"response_bytes"`
}

// String returns the call as the screen shows it.
func (c Call) String() string {
	if c.Client != "" {
		return c.Call + " by " + c.Client
	}
	return strings.TrimSuffix(c.Call+" "+c.Prefix, " ")
}

const maxCalls = 10 // the maximum length of Row.Calls

// Report returns the rows, the busiest first. Add must not be called afterwards.
func (t *Tally) Report(began time.Time, length time.Duration) *Report {
	t.fold()
	r := &Report{Began: began, Seconds: length.Seconds(), Dropped: t.dropped, Largest: t.largest, isFiltered: len(t.Prefix) > 0}

	for _, u := range t.unread {
		r.UnreadClients = append(r.UnreadClients, *u)
		if r.isFiltered {
			r.Unread += u.Requests
		}
	}
	slices.SortFunc(r.UnreadClients, func(a, b Unread) int { return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Name, b.Name)) })

	rows := []Row{}
	for name, from := range t.rows {
		row := Row{
			Counts: from.Counts, RequestsPerSecond: r.rate(from.Requests), WritesPerSecond: r.rate(from.Writes),
			P99Seconds: from.times.p99().Seconds(), Mostly: t.mostly(from.uses, r.Seconds).String(), Calls: t.calls(from.uses),
			APIs: escapeAll(from.apis), Certificates: escapeAll(from.certificates),
		}
		if t.ByKey {
			row.Prefix = quote.Key(name)
		} else {
			row.Client = *from.client
		}
		rows = append(rows, row)
		r.Counts.add(&from.Counts)
	}
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Or(busier(&a.Counts, &b.Counts), cmp.Compare(a.title(), b.title())) })

	r.RequestsPerSecond = r.rate(r.Requests)
	if t.ByKey {
		r.Keys = rows
	} else {
		r.Clients = rows
	}
	return r
}

func (r *Report) rate(n int64) float64 { return float64(n) / r.Seconds }

func (r *Row) title() string { return cmp.Or(r.Name, r.Prefix) }

// busier sorts by requests, then by watches, and then by data.
func busier(a, b *Counts) int {
	return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(b.Watches, a.Watches), cmp.Compare(b.ResponseBytes, a.ResponseBytes))
}

func escapeAll(texts []string) []string {
	list := []string{}
	for _, text := range slices.Sorted(slices.Values(texts)) {
		list = append(list, quote.Key(text))
	}
	return list
}

// busiestFirst returns the keys of a map of uses.
func busiestFirst(uses map[use]*Counts) []use {
	return slices.SortedFunc(maps.Keys(uses), func(a, b use) int {
		return cmp.Or(busier(uses[a], uses[b]), cmp.Compare(a.call, b.call), cmp.Compare(a.with, b.with))
	})
}

func (t *Tally) calls(uses map[use]*Counts) []Call {
	list := []Call{}
	for _, u := range busiestFirst(uses)[:min(len(uses), maxCalls)] {
		list = append(list, t.call(u, uses[u]))
	}
	return list
}

func (t *Tally) call(u use, counts *Counts) Call {
	c := Call{Call: quote.Key(u.call), Client: u.with, Requests: counts.Requests, Watches: counts.Watches, ResponseBytes: counts.ResponseBytes}
	if !t.ByKey {
		c.Client, c.Prefix = "", quote.Key(u.with)
	}
	return c
}

// mostly returns the most frequent call of a row. It adds the longest prefix, or the client, that accounts for a third
// of these calls. Keys say more about a client than its keep-alives, so calls without a key only count if they come
// once a second.
func (t *Tally) mostly(uses map[use]*Counts, seconds float64) Call {
	calls := sumBy(uses, func(u use) (use, bool) {
		return use{call: u.call}, u.with != "" || float64(uses[u].Requests) >= seconds
	})
	if len(calls) == 0 {
		calls = uses
	}
	if len(calls) == 0 {
		return Call{}
	}

	top := busiestFirst(calls)[0]
	all := calls[top]
	for _, shorter := range []bool{false, true} {
		sums := sumBy(uses, func(u use) (use, bool) {
			if shorter {
				u.with = t.parentOf(u.with)
			}
			return u, u.call == top.call
		})
		best := busiestFirst(sums)[0]
		if part := sums[best]; 3*part.Requests >= all.Requests && (all.Requests > 0 || 3*part.Watches >= all.Watches) {
			return t.call(best, part)
		}
	}
	return t.call(top, all)
}

// sumBy adds up the uses that belong to the same group, and leaves out the uses without a group.
func sumBy(uses map[use]*Counts, group func(use) (use, bool)) map[use]*Counts {
	sums := map[use]*Counts{}
	for u, counts := range uses {
		if g, ok := group(u); ok {
			sums[g] = cmp.Or(sums[g], &Counts{})
			sums[g].add(counts)
		}
	}
	return sums
}
