//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// The metrics of loads that count requests. CPU time is per request.
const (
	throughput    = "requests/s"
	latencyMean   = "mean ms"
	latencyMedian = "median ms"
	latency99     = "p99 ms"
	addedLatency  = "added mean ms"
	proxyCPU      = "proxy CPU µs"
	etcdCPU       = "etcd CPU µs"
	clientCPU     = "client CPU µs"
	listenerCPU   = "listener CPU µs"
	otherCPU      = "other processes %"
)

var errNoAnswers = errors.New("no request was answered")

// usage is the CPU time used so far, in seconds.
type usage struct {
	at                                     time.Time
	proxy, etcd, client, listener, machine float64
}

// addRequests adds the figures for the requests that were completed between two calls of v.usage.
func (r *result) addRequests(v *variant, before, after usage, latencies []time.Duration) error {
	if len(latencies) == 0 {
		return errNoAnswers
	}
	slices.Sort(latencies)
	var sum time.Duration
	for _, l := range latencies {
		sum += l
	}
	count, elapsed := float64(len(latencies)), after.at.Sub(before.at).Seconds()
	r.add(v.name, throughput, count/elapsed)
	r.add(v.name, latencyMean, milliseconds(sum)/count)
	r.add(v.name, latencyMedian, percentile(latencies, 50))
	r.add(v.name, latency99, percentile(latencies, 99))
	proxy, etcd, client := after.proxy-before.proxy, after.etcd-before.etcd, after.client-before.client
	if v.proxy != nil {
		r.add(v.name, proxyCPU, proxy*1e6/count)
	}
	r.add(v.name, etcdCPU, etcd*1e6/count)
	r.add(v.name, clientCPU, client*1e6/count)
	listener := after.listener - before.listener
	if v.listener != nil {
		select {
		case <-v.listener.done:
			return errors.Join(errors.New("the listener has exited"), v.listener.failure())
		default:
			r.add(v.name, listenerCPU, listener*1e6/count)
		}
	}
	r.add(v.name, otherCPU, max(0, 100*(after.machine-before.machine-proxy-etcd-client-listener)/elapsed/float64(runtime.NumCPU())))
	return nil
}

// percentile returns the time in ms that p % of the sorted latencies don't exceed.
func percentile(sorted []time.Duration, p int) float64 {
	return milliseconds(sorted[(len(sorted)*p-1)/100])
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func (v *variant) usage() usage {
	u := usage{at: time.Now(), etcd: v.etcd.cpu(), client: seconds(unix.CLOCK_PROCESS_CPUTIME_ID)}
	if v.proxy != nil {
		u.proxy = v.proxy.cpu()
	}
	if v.listener != nil {
		u.listener = v.listener.cpu()
	}
	fs, _ := procfs.NewDefaultFS()
	stat, _ := fs.Stat() // Linux always has /proc/stat
	all := stat.CPUTotal
	u.machine = all.User + all.Nice + all.System + all.IRQ + all.SoftIRQ + all.Steal
	return u
}

// cpu returns the CPU time of all threads, including those that have ended.
func (p *process) cpu() float64 {
	const scheduler = 2 // CPUCLOCK_SCHED in linux/posix-timers.h; see clock_getcpuclockid(3)
	return seconds(int32(^p.Process.Pid<<3 | scheduler))
}

func seconds(clock int32) float64 {
	var ts unix.Timespec
	_ = unix.ClockGettime(clock, &ts) // this only fails if the process has exited, and then its clients fail, too
	return time.Duration(ts.Nano()).Seconds()
}

// metrics reads /metrics, and adds up series with the same name.
func metrics(ctx context.Context, url string) (map[string]float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	sums := map[string]float64{}
	lines := bufio.NewScanner(res.Body)
	for lines.Scan() {
		series, text, _ := strings.Cut(lines.Text(), " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil {
			name, _, _ := strings.Cut(series, "{")
			sums[name] += value
		}
	}
	return sums, lines.Err()
}
