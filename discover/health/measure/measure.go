// Package measure finds slow disks and networks, for "members --measure".
//
// Call [Run]. It reads each member's metrics twice, and findings.go judges the differences. A measurement is no part of
// a health.Verdict.
package measure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"etcdops/discover/clock"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// readingTimeout is the time limit for one reading of a member's metrics.
const readingTimeout = 8 * time.Second

// Measurement says how fast the members' disks and their network were for some time.
type Measurement struct {
	ClusterID member.ClusterID `json:"cluster_id"`
	Seconds   float64          `json:"seconds"`  // the time between the two readings
	Writes    int              `json:"writes"`   // entries that the cluster has committed in this time
	Enough    bool             `json:"enough"`   // there were at least EnoughWrites
	Findings  []Finding        `json:"findings"` // the most serious first
	Members   []MeasuredMember `json:"members"`  // sorted by name

	PartialList bool `json:"partial_list"` // see member.List.IsHidden
}

// MeasuredMember is a row of a Measurement. Unless Measured is set, it has no figures.
type MeasuredMember struct {
	ID       member.MemberID `json:"id"`
	Name     string          `json:"name"`
	Host     string          `json:"host"` // the host of its machine; "" if it only has unix sockets
	Role     string          `json:"role"` // RoleVoter or RoleLearner
	Leader   bool            `json:"leader"`
	Measured bool            `json:"measured"`
	Reason   string          `json:"reason"` // why it wasn't measured, or why figures are missing

	LogWrite       *Latency `json:"log_write"`       // nil if there was none
	DBCommit       *Latency `json:"db_commit"`       // nil if there was none
	SlowApplies    *int     `json:"slow_applies"`    // etcd also counts slow reads
	LateHeartbeats *int     `json:"late_heartbeats"` // the number of heartbeats that it has sent late, as the leader
	ToPeers        []Trip   `json:"to_peers"`

	// NeedsCertificate means that it wasn't measured because the TLS handshake failed.
	NeedsCertificate bool `json:"-"`
}

// readings are a member's metrics at the start and at the end. If err is set, there are no metrics.
type readings struct {
	member.Member
	first, second remote.Metrics
	err           error
}

// Run reads the metrics of all members twice, d apart, and judges the differences. It needs no
// quorum and no user. A member that can't be measured has a reason. The only error is that of ctx.
func Run(ctx context.Context, i *collect.Inspector, list member.List, d time.Duration) (Measurement, error) {
	all := make([]readings, len(list.Members))
	var reading sync.WaitGroup
	for n, m := range list.Members {
		reading.Go(func() {
			r := &all[n]
			r.Member = m
			if r.first, r.second, r.err = readTwice(ctx, i, m, list, d); r.err == nil {
				r.ID = r.first.Member() // if auth hides the member list, it was unknown
			}
		})
	}
	reading.Wait()

	slices.SortStableFunc(all, func(a, b readings) int { return cmp.Compare(a.Name, b.Name) })
	for n, r := range all { // findings refer to members by name
		if r.Started() && slices.ContainsFunc(list.Members, func(m member.Member) bool { return m.Name == r.Name && m.ID != r.ID && m.ID != 0 }) {
			all[n].Name += "/" + r.ID.String()
		}
	}

	measurement := compare(all, d)
	measurement.ClusterID = list.ClusterID
	measurement.PartialList = list.IsHidden
	return measurement, ctx.Err()
}

// readTwice returns a member's metrics now and after d. Each member has its own timer, so a member that hangs doesn't
// change the time for the others.
func readTwice(ctx context.Context, i *collect.Inspector, m member.Member, list member.List, d time.Duration) (first, second remote.Metrics, err error) {
	places, err := placesOf(m, list)
	if err != nil {
		return nil, nil, err
	}
	place, first, err := readAny(ctx, i, places)
	if err != nil {
		return nil, nil, err
	}

	if clock.Sleep(ctx, d) != nil {
		return nil, nil, ctx.Err()
	}
	place.ID = first.Member()
	switch second, err = readMetrics(ctx, i, place); {
	case err != nil:
		return nil, nil, fmt.Errorf("it answered at the start, but not at the end: %w", err)
	case second.RestartedSince(first):
		return nil, nil, errors.New("it restarted during the measurement")
	}
	return first, second, nil
}

// placesOf returns a copy of m for each URL at which no other member should answer.
func placesOf(m member.Member, list member.List) (places []member.Member, err error) {
	for _, clientURL := range m.OwnURLs(list.Members) {
		if member.Advertisers(list.Members, clientURL) <= 1 {
			place := m
			place.ClientURLs = []string{clientURL}
			places = append(places, place)
		}
	}
	for _, fallback := range list.Fallbacks {
		if fallback.ID == m.ID && m.ID != 0 {
			places = append(places, fallback)
		}
	}

	switch {
	case !m.Started():
		return nil, errors.New("it was added, but has never started")
	case len(places) > 0:
		return places, nil
	case len(m.ClientURLs) == 0:
		return nil, errors.New("it advertises no client URL to ask")
	}
	return nil, fmt.Errorf("several members advertise %s, so any of them may answer there", m.ClientURLs[0])
}

// readAny asks at all places at the same time. It returns the first answer, or the error of the first place.
func readAny(ctx context.Context, i *collect.Inspector, places []member.Member) (place member.Member, metrics remote.Metrics, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	var first sync.Once
	errs := make([]error, len(places))
	for n, asked := range places {
		all.Go(func() {
			var answer remote.Metrics
			if answer, errs[n] = readMetrics(ctx, i, asked); errs[n] == nil {
				first.Do(func() { place, metrics = asked, answer })
				cancel()
			}
		})
	}
	if all.Wait(); metrics == nil {
		return place, nil, errs[0]
	}
	return place, metrics, nil
}

// readMetrics gets the metrics of a member with one client URL.
func readMetrics(ctx context.Context, i *collect.Inspector, m member.Member) (remote.Metrics, error) {
	ctx, cancel := context.WithTimeout(ctx, readingTimeout)
	defer cancel()
	metrics, err := i.Dialer(m.ServerName).Metrics(ctx, m.ID, m.ClientURLs[0])
	if err == nil && metrics.Member() != 0 {
		return metrics, nil
	}
	if err != nil && (ctx.Err() != nil || remote.TLSCause(err) != "") {
		return nil, remote.Explain(i.Explain, err)
	}
	return readMetricsElsewhere(ctx, i, m, err)
}

// readMetricsElsewhere is for a client URL without the member's metrics. If the member answers gRPC there, it looks for
// the metrics on this machine. Otherwise it explains the failure. err is the result of the request for the metrics, and
// is nil if they named no member.
func readMetricsElsewhere(ctx context.Context, i *collect.Inspector, m member.Member, err error) (remote.Metrics, error) {
	isOtherServer := err == nil || errors.Is(err, remote.ErrOtherMember)
	d, clientURL := i.Dialer(m.ServerName), m.ClientURLs[0]
	d.WaitForReady = false
	c, id, grpcErr := d.Open(ctx, m, clientURL)
	if grpcErr == nil {
		_ = c.Close()
		if local, _ := i.LocalMetrics(ctx, id); local != nil {
			return local, nil
		}
		if isOtherServer {
			return nil, errors.New("the metrics at its client URL aren't its own: is that a proxy or a load balancer?")
		}
		if !errors.Is(err, syscall.ECONNREFUSED) { // after a refusal, the member has started between the two requests
			return nil, errors.New("its client URL serves only gRPC, no /metrics (--listen-client-http-urls)")
		}
	} else if isOtherServer { // gRPC's error says who answers instead
		err = grpcErr
	}

	if hint := m.URLHint(clientURL, err); hint != "" && m.ID != 0 {
		return nil, fmt.Errorf("%w: %s", err, hint)
	}
	return nil, err
}
