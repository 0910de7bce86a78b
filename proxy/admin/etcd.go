package admin

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
)

// Etcd is the etcd that a promotion has started.
type Etcd interface {
	// AskMetrics returns its metrics in the text format, or nil if it doesn't answer. hasEtcd is false if no etcd is
	// running, or if it is a learner that can't answer yet.
	AskMetrics(ctx context.Context) (page []byte, hasEtcd bool)
}

// processLines matches the metrics that both processes have. A page may have each series only once.
var processLines = regexp.MustCompile(`(?m)^(# \w+ )?(go|process)_.*\n`)

const memberUp = `# HELP etcdops_member_up 1 if this machine's etcd has answered the request for its metrics, else 0.
# TYPE etcdops_member_up gauge
etcdops_member_up`

// withEtcd appends etcd's metrics to our own, because etcd only gets the metrics port at the next start.
func withEtcd(etcd Etcd, own http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		page, hasEtcd := etcd.AskMetrics(r.Context())
		if !hasEtcd {
			own.ServeHTTP(w, r)
			return
		}
		r = r.Clone(r.Context())
		clear(r.Header) // the default is uncompressed text, like etcd's page
		own.ServeHTTP(w, r)
		_, _ = fmt.Fprintln(w, memberUp, oneIf(page != nil))
		_, _ = w.Write(processLines.ReplaceAll(page, nil))
	}
}
