//go:build linux

package lives

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"etcdops/discover/member"
	"etcdops/scripts/claims/lab"
)

// refreshTimeout limits the wait for refreshes, which can take long while members have no quorum. It fails no seed.
const refreshTimeout = 3 * time.Second

var refreshCounter = regexp.MustCompile(`(?m)^etcdops_proxy_refreshes_total\S* (\d+)$`)

// proxy is a machine for "etcdops proxy start".
type proxy struct {
	host
	source string // the flag

	kept        clusterFile // its file before the founder last started without its data
	hasAccepted bool        // accept-cluster was run after the last restore
}

// clusterFile is what a proxy has saved.
type clusterFile struct {
	ClusterID member.ClusterID `json:"cluster_id"`
	Members   []member.Member  `json:"members"`
	Removed   member.Removed   `json:"removed"`

	Earlier [][]member.Member `json:"earlier"`
	member.Past
}

// page is an answer of "proxy members".
type page struct {
	Rows []struct {
		member.Member
		Role string `json:"role"`
	} `json:"members"`
	IsUnconfirmed bool `json:"list_unconfirmed"`
}

func (p page) list() (members []member.Member) {
	for _, row := range p.Rows {
		row.IsLearner = row.Role == "learner"
		members = append(members, row.Member)
	}
	return members
}

// start blocks until the proxy listens. It refreshes often, so that it also asks members while they replay their logs.
func (x *proxy) start(ctx context.Context) (err error) {
	x.process, err = lab.Start(ctx, x.Machine, x.dir, x.name, []string{
		x.etcdops, "proxy", "start", x.source, "--data-dir=" + x.dataDir(), "--proxy-refresh-interval=100ms",
		"--listen-client-urls=" + x.url(clientPort), "--listen-metrics-urls=" + x.url(metricsPort),
	})
	if err != nil {
		return err
	}
	return until(ctx, waitTimeout, func() error {
		_, err := x.refreshes(ctx)
		return errors.Join(err, x.checkProcess())
	})
}

// waitForRefresh gives the proxy the chance to begin and end a refresh.
func (x *proxy) waitForRefresh(ctx context.Context) {
	before, _ := x.refreshes(ctx)
	err := until(ctx, refreshTimeout, func() error {
		now, err := x.refreshes(ctx)
		if err == nil && now < before+2 { // the first may have begun earlier
			return errors.New("still refreshing")
		}
		return err
	})
	if err != nil {
		x.log.Printf("%s: %v", x.name, err)
	}
}

// refreshes returns how many refreshes have ended, with any result.
func (x *proxy) refreshes(ctx context.Context) (total int, err error) {
	metrics, err := x.get(ctx, metricsPort, "/metrics")
	for _, match := range refreshCounter.FindAllStringSubmatch(metrics, -1) {
		count, _ := strconv.Atoi(match[1])
		total += count
	}
	return total, err
}

func (x *proxy) filePath() string { return filepath.Join(x.dataDir(), "proxy", "cluster") }

// readFile shows what the proxy knows. A command would make it refresh, which could fix the fault that we look for.
func (x *proxy) readFile() (file clusterFile, err error) {
	content, err := os.ReadFile(x.filePath())
	if err == nil {
		err = json.Unmarshal(content, &file)
	}
	return file, err
}

// members runs "proxy members".
func (x *proxy) members(ctx context.Context, flags ...string) (answer page, err error) {
	stdout, err := x.run(ctx, append([]string{"proxy", "members", "-o", "json"}, flags...)...)
	if err == nil {
		err = json.Unmarshal(stdout, &answer)
	}
	return answer, err
}

// explain adds the proxy's flag and its file to an error.
func (x *proxy) explain(err error) error {
	content, _ := os.ReadFile(x.filePath())
	return fmt.Errorf("%s: %w\nits flag: %s\nits file: %s", x.name, err, x.source, bytes.TrimSpace(content))
}
