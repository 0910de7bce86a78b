package clients

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"etcdops/discover/quote"
	"etcdops/proxy/traffic"
)

const (
	// These limit the memory. What doesn't fit is still counted: in the row "(others)", or under a shorter prefix.
	maxRows     = 20_000
	maxUses     = 100_000 // the limit for the uses of all rows together
	maxChildren = 5_000   // the limit for the rows below one directory
	// If a directory has more rows below it than maxRowsPerDir, their names are probably IDs. The report only keeps the
	// rows with more than 1 % of the directory's requests or PutBytes, and merges the others into the directory's row.
	maxRowsPerDir = 200
	maxNames      = 4 // the limit for the APIs of a row, and for its certificates

	// The names of the special rows.
	others = "(others)"
	noKey  = "(no key)"
	noDir  = "(keys without folder)"
)

// Tally adds up records by client or by key prefix. Set the exported fields, call Add for each record, and then Report.
//
// Each client or prefix has a row, which becomes a line on the screen. A row also breaks its totals down into uses,
// which say what the client does, or who uses the prefix.
type Tally struct {
	Programs *Programs
	ByKey    bool   // a row is a key prefix instead of a client
	Prefix   []byte // the prefix of the proxy's filter (--key); empty if there is none

	rows    map[string]*row   // the rows, by the client's name or by prefix
	dirs    map[string]int    // the number of rows below each directory; only with ByKey
	before  map[uint64]Counts // the bytes that each open stream had transferred when the tally began
	uses    int               // the number of uses in all rows: see maxUses
	dropped int64             // the number of requests that were missed because this command was too slow
	largest Largest
	unread  map[string]*Unread // the clients whose keys are unknown, by Client.id
}

// row contains the sums for one client or prefix.
type row struct {
	Counts
	client       *Client // nil in the row of a prefix
	apis         []string
	certificates []string
	uses         map[use]*Counts
	times        latencies
}

// use is one kind of request in a row: a call such as "Range", together with a key prefix (in the row of a client) or
// with a client's program or name (in the row of a prefix).
type use struct{ call, with string }

// Counts are the totals for the period of a report. Watches and Connections are the numbers open at its end.
type Counts struct {
	Requests      int64 `json:"requests"`
	Writes        int64 `json:"writes"`
	Failed        int64 `json:"failed"`
	Watches       int64 `json:"watches"`
	Connections   int64 `json:"connections"`
	RequestBytes  int64 `json:"request_bytes"`
	ResponseBytes int64 `json:"response_bytes"`
	PutBytes      int64 `json:"put_bytes"` // the part of RequestBytes in requests that have stored a value

	// unclearBytes is the part in transactions that may have put another key than the reported one: the proxy can't read some
	// requests, and the agent of 2.0.0 only reports the first key.
	unclearBytes int64
}

func (c *Counts) add(o *Counts) {
	c.Requests += o.Requests
	c.Writes += o.Writes
	c.Failed += o.Failed
	c.Watches += o.Watches
	c.Connections += o.Connections
	c.RequestBytes += o.RequestBytes
	c.ResponseBytes += o.ResponseBytes
	c.PutBytes += o.PutBytes
	c.unclearBytes += o.unclearBytes
}

// Add counts a record.
func (t *Tally) Add(r *traffic.Record) {
	if t.rows == nil {
		t.rows = map[string]*row{}
		t.dirs = map[string]int{}
		t.before = map[uint64]Counts{}
		t.unread = map[string]*Unread{}
	}

	switch {
	case r.Kind == traffic.Connected:
		t.Programs.Connected(&r.Peer)
	case r.Kind == traffic.Dropped:
		t.dropped += r.Count
	case r.Kind == traffic.WasOpen:
		t.Programs.Client(&r.Peer) // identify the program before it ends
		t.before[r.Stream] = Counts{RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes}
	case r.Kind == traffic.IsOpen && r.Stream == 0:
		// An open connection has no key, so it only counts in a report on all requests by client.
		if !t.ByKey && len(t.Prefix) == 0 {
			t.count(r, Counts{Connections: 1})
		}
	case r.Kind == traffic.IsOpen || r.Kind.IsRequest():
		counts := t.countsOf(r)
		if r.Unread && (t.ByKey || len(t.Prefix) > 0) {
			t.addUnread(t.Programs.Client(&r.Peer), counts.Requests)
		}

		// A request with an unknown key may not match --key, so with that flag it is left out of the rows.
		isIdle := counts == Counts{} && len(r.Key) == 0 // such as a keep-alive stream between two renewals
		if !isIdle && (!r.Unread || len(t.Prefix) == 0) {
			t.count(r, counts)
		}
	}
}

// countsOf returns what a record adds to its row.
//
// If a stream reports its messages, as a watch does, each message is a request. Any other stream is one request, unless
// it was already open when the tally began. A stream's bytes are counted when the stream or the tally ends, without the
// bytes from before the tally.
func (t *Tally) countsOf(r *traffic.Record) Counts {
	if r.Kind == traffic.Message {
		return Counts{Requests: 1}
	}

	c := Counts{Requests: 1, Writes: oneIf(r.Write), Failed: oneIf(r.Failed), RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes}
	if r.Stream == 0 {
		c.PutBytes = r.RequestBytes * oneIf(hasPut(r))
		c.unclearBytes = r.RequestBytes * oneIf(r.Call == "Txn" && r.Write && !r.Failed && !hasPut(r) && (r.Count > 0 || r.Unread))
		return c
	}

	before, wasOpen := t.before[r.Stream]
	if wasOpen || r.HasMessages {
		c.Requests = 0
	}
	if r.Kind == traffic.IsOpen {
		c.Watches = r.Watches
	}
	c.RequestBytes -= before.RequestBytes
	c.ResponseBytes -= before.ResponseBytes
	return c
}

// hasPut reports whether a request is known to have stored a value. A Put has, even if its key is unknown.
func hasPut(r *traffic.Record) bool {
	return r.Change&traffic.Put != 0 || (r.Call == "Put" && !r.Failed)
}

// addUnread remembers a client whose keys are unknown.
func (t *Tally) addUnread(client *Client, requests int64) {
	if t.unread[client.id()] == nil && len(t.unread) >= maxRows {
		client = &Client{Name: others}
	}
	if t.unread[client.id()] == nil {
		t.unread[client.id()] = &Unread{Client: *client}
	}
	t.unread[client.id()].Requests += requests
}

func oneIf(yes bool) int64 {
	if yes {
		return 1
	}
	return 0
}

// count adds counts to the row for a record's client or prefix, and to the record's use in that row.
func (t *Tally) count(r *traffic.Record, counts Counts) {
	client, prefix := t.Programs.Client(&r.Peer), string(prefixOf(r, len(t.Prefix)))
	var into *row
	with := prefix
	if t.ByKey {
		into, with = t.rowOfPrefix(prefix), cmp.Or(client.Program, client.Name)
	} else {
		into = t.row(client.Name, client)
	}

	into.Counts.add(&counts)
	into.apis, into.certificates = addNames(into.apis, r.API), addNames(into.certificates, r.Certificate)
	if r.Kind == traffic.Ended && !r.Lasting {
		into.times.add(r.Duration)
	}
	if (r.Stream == 0 || r.Finite) && r.ResponseBytes > t.largest.Bytes {
		t.largest = Largest{*client, quote.Key(r.Call), describeKeys(r), r.ResponseBytes}
	}

	if r.Call != "" {
		t.use(into, use{r.Call, with}).add(&counts)
	}
}

// addNames appends the names that are new and not empty, until the list has maxNames.
func addNames(list []string, names ...string) []string {
	for _, name := range names {
		if name != "" && len(list) < maxNames && !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// row returns the row with this name, and creates it if necessary. If there are too many rows for that, it returns the
// row "(others)".
func (t *Tally) row(name string, client *Client) *row {
	if t.rows[name] == nil && len(t.rows) >= maxRows {
		name, client = others, &Client{Name: others}
	}
	if t.rows[name] == nil {
		t.rows[name] = &row{client: client, uses: map[use]*Counts{}}
	}
	return t.rows[name]
}

// rowOfPrefix returns the row for a prefix. Once a directory has maxChildren rows, further prefixes in it share the
// directory's row.
func (t *Tally) rowOfPrefix(prefix string) *row {
	prefix = cmp.Or(prefix, noKey)
	if dir := t.dirOf(prefix); t.rows[prefix] == nil && dir != prefix && len(t.rows) < maxRows {
		if t.dirs[dir]++; t.dirs[dir] > maxChildren {
			prefix = dir
		}
	}
	return t.row(prefix, nil)
}

// dirOf returns the name of the row into which the row of a prefix may be merged. It returns the prefix itself if there
// is no such row.
func (t *Tally) dirOf(prefix string) string {
	switch {
	case prefix == noKey || prefix == allKeys || prefix == others:
		return prefix
	case len(t.Prefix) > 0:
		return string(t.Prefix)
	case dirEnd([]byte(prefix), 1) == 0:
		return noDir
	}
	return parentOf(prefix)
}

// use returns the counts for a use in a row, and creates them if there is room. Otherwise it tries less exact uses: the
// call with the parent prefix, and then the call alone. Each row may have a few uses even beyond maxUses, so that a
// client with many prefixes doesn't hide what the other clients do.
func (t *Tally) use(r *row, u use) *Counts {
	const minUses = 4
	for i, u := range []use{u, {u.call, t.parentOf(u.with)}, {u.call, ""}} {
		if c := r.uses[u]; c != nil {
			return c
		}
		if (t.uses < maxUses && len(r.uses) < (i+1)*maxRowsPerDir) || len(r.uses) < (i+1)*minUses {
			t.uses++
			r.uses[u] = &Counts{}
			return r.uses[u]
		}
	}
	return &Counts{} // no room: the request only counts in the row's totals
}

// parentOf returns a less exact value for use.with: the parent of a prefix. A client has no parent, and stays as it is.
func (t *Tally) parentOf(with string) string {
	if t.ByKey {
		return with
	}
	return parentOf(with)
}

// fold shortens the report by merging rows. The ended processes of a program get one row, and the small rows below a
// directory with more than maxRowsPerDir go into the directory's row.
func (t *Tally) fold() {
	// These are the totals of each directory.
	requests := map[string]int64{}
	putBytes := map[string]int64{}
	for name, r := range t.rows {
		requests[t.dirOf(name)] += r.Requests
		putBytes[t.dirOf(name)] += r.PutBytes
	}

	for _, name := range slices.Collect(maps.Keys(t.rows)) {
		from, into := t.rows[name], name
		var client *Client
		if dir := t.dirOf(name); t.dirs[dir] > maxRowsPerDir && 100*from.Requests <= requests[dir] && 100*from.PutBytes <= putBytes[dir] {
			into = dir
		} else if !t.ByKey {
			client = cmp.Or(t.Programs.ended(from.client), from.client)
			into = client.id()
		}
		if into != name {
			delete(t.rows, name)
			t.merge(t.row(into, client), from)
		}
	}

	// The clients with unknown keys are merged in the same way.
	for _, u := range slices.Collect(maps.Values(t.unread)) {
		if client := t.Programs.ended(&u.Client); client != nil {
			delete(t.unread, u.id())
			t.addUnread(client, u.Requests)
		}
	}
}

// merge adds the sums of one row to another. The caller has already taken the first row out of t.rows.
func (t *Tally) merge(into, from *row) {
	into.Counts.add(&from.Counts)
	into.apis, into.certificates = addNames(into.apis, from.apis...), addNames(into.certificates, from.certificates...)
	for i, n := range from.times {
		into.times[i] += n
	}

	t.uses -= len(from.uses)
	for u, counts := range from.uses {
		t.use(into, u).add(counts)
	}
}

// latencies is a histogram. The upper bound of each bucket is 9 % above the previous one, from minLatency to about 100
// s.
type latencies [20 * perDoubling]uint32

const (
	minLatency  = 100 * time.Microsecond // the number of buckets in which the bound doubles
	perDoubling = 8
)

func (l *latencies) add(d time.Duration) {
	l[min(int(math.Ceil(perDoubling*math.Log2(float64(max(d, minLatency))/float64(minLatency)))), len(l)-1)]++
}

// p99 returns the time within which 99 % of the requests have ended, or 0 if there were none.
func (l *latencies) p99() time.Duration {
	var total, seen int64
	for _, n := range l {
		total += int64(n)
	}

	for i, n := range l {
		seen += int64(n)
		if n > 0 && 100*seen >= 99*total {
			return time.Duration(float64(minLatency) * math.Exp2(float64(i)/perDoubling)).Round(time.Microsecond)
		}
	}
	return 0
}
