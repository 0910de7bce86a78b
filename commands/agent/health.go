package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
)

// Health implements admin.Reporter. A member's etcd answers for itself. A proxy answers from what it knows, so that
// the probes of many machines cause no quorum reads.
func (a *agent) Health(ctx context.Context, q admin.HealthQuery) admin.Health {
	if a.ctx.Err() != nil {
		return admin.Unhealthy("the process is stopping")
	}
	if a.promoter.Phase().IsMember() {
		health, err := readHealth(a.promoter.AskHealth(ctx, q.String()))
		if err != nil {
			return admin.Unhealthy("etcd doesn't answer: " + remote.Cause(err))
		}
		return health
	}

	status := a.members.Status()
	if health := status.ProxyHealth(q); health != admin.Healthy || (q.ExcludeNoSpace && q.ExcludeCorrupt) {
		return health
	}
	var exclude string
	switch {
	case q.ExcludeNoSpace:
		exclude = remote.AlarmNoSpace
	case q.ExcludeCorrupt:
		exclude = remote.AlarmCorrupt
	}
	if last, _ := a.alarm(a.anyEndpoint(), exclude, a.conf.RefreshInterval); last.Kind != "" {
		return admin.Unhealthy("ALARM " + last.Kind)
	}
	return admin.Healthy
}

func readHealth(response remote.Response, err error) (health admin.Health, _ error) {
	if err != nil {
		return health, err
	}
	if json.Unmarshal(response.Body, &health) != nil || health.Health == "" {
		return admin.Health{}, fmt.Errorf("unexpected response with status %d", response.Status)
	}
	return health, nil
}

// anyEndpoint returns one of the endpoints in use, or nil.
func (a *agent) anyEndpoint() *collect.AlarmSource {
	used := slices.DeleteFunc(a.members.Status().Endpoints, func(e member.Endpoint) bool { return !e.Used })
	if len(used) == 0 {
		return nil
	}
	chosen := used[rand.N(len(used))]
	return &collect.AlarmSource{URL: chosen.URL, ServerName: member.ByID(a.follower.Last().Members, chosen.MemberID).ServerName}
}

// alarm returns the result of collect.Inspector.ReadAlarm from the cache. at may be nil.
func (a *agent) alarm(at *collect.AlarmSource, exclude string, maxAge time.Duration) (last health.AlarmReading, isCurrent bool) {
	return a.alarms.get(exclude, maxAge, func() (*health.AlarmReading, error) {
		if at == nil {
			return nil, errors.New("no endpoint is in use")
		}
		return a.follower.Inspector(remote.Credentials{}).ReadAlarm(a.ctx, *at, exclude) // not the caller's context: others get this answer too
	})
}

// alarmCache has the last reading for each excluded kind. However many probes there are, they cost the cluster little.
type alarmCache struct {
	mu      sync.Mutex
	answers map[string]alarmAnswer
}

type alarmAnswer struct {
	reading   health.AlarmReading
	askedAt   time.Time
	isCurrent bool // the last attempt has succeeded
}

// get calls ask if the last attempt is older than maxAge. After an error, the last reading stays, but isn't current.
func (c *alarmCache) get(exclude string, maxAge time.Duration, ask func() (*health.AlarmReading, error)) (_ health.AlarmReading, isCurrent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answers == nil {
		c.answers = map[string]alarmAnswer{}
	}
	last := c.answers[exclude]
	if time.Since(last.askedAt) >= maxAge {
		reading, err := ask()
		if err == nil {
			last.reading = *reading
		}
		last.askedAt, last.isCurrent = time.Now(), err == nil
		c.answers[exclude] = last
	}
	return last.reading, last.isCurrent
}
