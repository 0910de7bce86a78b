package collect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// With auth, recent versions of etcd only show their status to a user, and the alarms are part of it. /health needs no
// user. It names one alarm, but not the member that has raised it.

const (
	alarmTimeout = 2 * time.Second

	// Before etcd 3.6, /health may add a v2 entry to the log, at which etcd 3.6 can panic after an upgrade. In 3.5, that
	// takes --enable-v2. The numbers are as MinorOf writes them.
	firstWithQuietHealth = 3005
	firstWithoutV2       = 3006
)

var errHealthWrites = errors.New("its /health would add an entry to the log")

// AlarmSource is a client URL at which the alarms can be read.
type AlarmSource struct {
	URL        string
	ServerName string // see member.Member

	version string // only set if the member is known to deny its status
}

// HiddenAlarms returns one of the serving voters if auth hides the alarms at all of them. Otherwise, it returns nil.
func HiddenAlarms(rs health.Rows) *AlarmSource {
	serving := rs.Voters().Serving()
	if len(serving) == 0 || len(serving.Where((*health.Row).HasStatus)) > 0 {
		return nil
	}
	m := serving[rand.N(len(serving))]
	return &AlarmSource{m.AnsweredAt, m.ServerName, m.Version}
}

// ReadAlarm asks a member for an alarm, apart from one kind, which may be "". That needs neither a user nor a quorum.
func (i *Inspector) ReadAlarm(ctx context.Context, at AlarmSource, exclude string) (*health.AlarmReading, error) {
	ctx, cancel := context.WithTimeout(ctx, alarmTimeout)
	defer cancel()
	reading := &health.AlarmReading{At: time.Now()}
	dialer := i.Dialer(at.ServerName)

	if at.version == "" {
		c, probed, err := dialer.Probe(ctx, at.URL)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		status, err := c.Status(ctx, at.URL)
		if !remote.IsDenied(err) {
			for _, alarm := range remote.ParseAlarms((*pb.StatusResponse)(status).GetErrors()) {
				if alarm.Kind != exclude {
					reading.Kind = alarm.Kind
				}
			}
			return reading, err
		}
		at.version = probed.Version
	}

	if minor := health.MinorOf(at.version); minor < firstWithoutV2 {
		// Without the last slash, a proxy at that URL would report that its clients need the v2 API.
		v2, err := dialer.Get(ctx, at.URL, "/v2/members/")
		if err != nil || v2.Status != http.StatusNotFound || minor < firstWithQuietHealth {
			return nil, errHealthWrites
		}
	}

	dialer.Query = "serializable=true&exclude=" + exclude
	response, err := dialer.Get(ctx, at.URL, "/health")
	if err != nil {
		return nil, err
	}
	var answer struct{ Health, Reason string }
	if json.Unmarshal(response.Body, &answer) != nil || answer.Health == "" {
		return nil, fmt.Errorf("unexpected response with status %d", response.Status)
	}
	if kind, isAlarm := strings.CutPrefix(answer.Reason, "ALARM "); isAlarm { // other reasons only concern that member
		reading.Kind = kind
	}
	return reading, nil
}

// sizeReadings has the metrics that AddSizes has read last.
type sizeReadings struct {
	mu       sync.Mutex
	at       time.Time
	readings map[member.MemberID][]reading
}

// AddSizes adds the sizes and the quotas from the members' metrics if ReadAlarm has failed, because the judge then goes
// by those. Only DepthStatus lacks them. Many machines may poll at that depth, so a reading is reused for maxAge.
func (c *Collector) AddSizes(ctx context.Context, i *Inspector, e *health.Evidence, maxAge time.Duration) {
	if e.Alarm != nil || e.Depth != health.DepthStatus {
		return
	}
	last := &c.sizes
	last.mu.Lock()
	defer last.mu.Unlock()

	l := &linkReader{rows: e.Members, readings: last.readings}
	if time.Since(last.at) >= maxAge {
		l.readings = map[member.MemberID][]reading{}
		l.read(ctx, i, true)
		last.at, last.readings = time.Now(), l.readings
	}
	for n := range e.Members {
		l.setSizes(&e.Members[n])
	}
}
