package admin

import (
	"encoding/json"
	"net/http"
	"slices"

	"etcdops/discover/prose"
)

// Health is the answer at /health, in etcd's format (server/etcdserver/api/etcdhttp/health.go).
type Health struct {
	Health string `json:"health"` // "true" or "false"
	Reason string `json:"reason"`
}

// Healthy is the answer if nothing is wrong.
var Healthy = Health{Health: "true"}

// Unhealthy returns the answer for a problem.
func Unhealthy(reason string) Health { return Health{"false", reason} }

// HealthQuery has the parameters of /health, which are etcd's.
type HealthQuery struct {
	Serializable   bool // reads that need no quorum are enough
	ExcludeNoSpace bool // this alarm doesn't count
	ExcludeCorrupt bool // likewise
}

// String returns the query for a member.
func (q HealthQuery) String() string {
	query := "serializable=false"
	if q.Serializable {
		query = "serializable=true"
	}
	if q.ExcludeNoSpace {
		query += "&exclude=NOSPACE"
	}
	if q.ExcludeCorrupt {
		query += "&exclude=CORRUPT"
	}
	return query
}

// ProxyHealth returns what a proxy with this status knows about its health, which is all but the alarms. An old member
// list doesn't count, because its members still serve.
func (s *Status) ProxyHealth(q HealthQuery) Health {
	switch {
	case s.NoProxy:
		return Unhealthy("no proxy is running")
	case s.WrongCluster != 0 || s.Health.Answering == 0 || s.RefusesAll:
		return Unhealthy(prose.Join(s.NotReady, "; ").String())
	case s.Health.Healthy == 0 && !q.Serializable:
		return Unhealthy("RAFT NO LEADER")
	}
	return Healthy
}

func serveHealth(p Reporter) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		health := p.Health(r.Context(), HealthQuery{
			Serializable:   query.Get("serializable") == "true",
			ExcludeNoSpace: slices.Contains(query["exclude"], "NOSPACE"),
			ExcludeCorrupt: slices.Contains(query["exclude"], "CORRUPT"),
		})
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		if health.Health != Healthy.Health {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		body, _ := json.Marshal(health) // can't fail for this type
		_, _ = w.Write(body)
	}
}
