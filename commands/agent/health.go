package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
)

// alarmTimeout is how long a probe waits for a member to report its alarms.
const alarmTimeout = 2 * time.Second

// firstWithoutV2 is etcd 3.6, as health.MinorOf writes it. In earlier versions, /health may add an entry to the raft log:
// see cluster.Learner.Read.
const firstWithoutV2 = 3006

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
	q.Serializable = true
	return a.alarms.get(q, a.conf.RefreshInterval, func() (admin.Health, error) { return a.askAlarms(status.Endpoints, q) })
}

// askAlarms asks one of the members in use for the cluster's alarms.
func (a *agent) askAlarms(endpoints []member.Endpoint, q admin.HealthQuery) (admin.Health, error) {
	used := slices.DeleteFunc(endpoints, func(e member.Endpoint) bool { return !e.Used })
	if len(used) == 0 {
		return admin.Healthy, nil
	}

	chosen, serverName := used[rand.N(len(used))], ""
	for _, m := range a.follower.Last().Members {
		if m.ID == chosen.MemberID {
			serverName = m.ServerName
		}
	}

	ctx, cancel := context.WithTimeout(a.ctx, alarmTimeout) // not the probe's context: other probes get this answer too
	defer cancel()
	dialer := a.follower.Inspector(remote.Credentials{}).Dialer(serverName)
	client, probed, err := dialer.Probe(ctx, chosen.URL)
	if err != nil {
		return admin.Healthy, err
	}
	defer client.Close()

	// Before etcd 3.6, prefer the status, which causes no write. With auth, it needs a user, and /health has to do.
	if health.MinorOf(probed.Version) < firstWithoutV2 {
		status, err := client.Status(ctx, chosen.URL)
		if err == nil {
			return healthDuring(remote.ParseAlarms(status.Errors), q), nil
		} else if !remote.IsDenied(err) {
			return admin.Healthy, err
		}
	}

	dialer.Query = q.String() // /health needs neither a quorum nor a user
	health, err := readHealth(dialer.Get(ctx, chosen.URL, "/health"))
	if !strings.HasPrefix(health.Reason, "ALARM") { // other reasons only concern that member
		health = admin.Healthy
	}
	return health, err
}

// healthDuring returns what etcd's /health says about these alarms.
func healthDuring(alarms []remote.Alarm, q admin.HealthQuery) admin.Health {
	for _, alarm := range alarms {
		if (alarm.Kind == remote.AlarmNoSpace && !q.ExcludeNoSpace) || (alarm.Kind == remote.AlarmCorrupt && !q.ExcludeCorrupt) {
			return admin.Unhealthy("ALARM " + alarm.Kind)
		}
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

// alarmCache has the members' last answer to each query. However many probes there are, they cost the cluster little.
type alarmCache struct {
	mu      sync.Mutex
	answers map[admin.HealthQuery]alarmAnswer
}

type alarmAnswer struct {
	health admin.Health
	at     time.Time
}

// get calls ask if the last attempt is older than maxAge. After an error, the last answer stays.
func (c *alarmCache) get(q admin.HealthQuery, maxAge time.Duration, ask func() (admin.Health, error)) admin.Health {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answers == nil {
		c.answers = map[admin.HealthQuery]alarmAnswer{}
	}
	last, isKnown := c.answers[q]
	if !isKnown {
		last.health = admin.Healthy
	}
	if time.Since(last.at) >= maxAge {
		if health, err := ask(); err == nil {
			last.health = health
		}
		last.at = time.Now()
		c.answers[q] = last
	}
	return last.health
}
