package admin

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"etcdops/discover/member"
	"etcdops/proxy/stats"
)

var (
	describedMetric = regexp.MustCompile(`^Desc{fqName: "([^"]+)", help: "[^"]+", unit: "", constLabels: {}, variableLabels: {([^}]*)}}$`)
	quotedWord      = regexp.MustCompile("`([a-z0-9_]+)`")
	ownMetric       = regexp.MustCompile(`etcdops_proxy_[a-z0-9_]+`)
)

// everything is a proxy with a sample of every metric.
type everything struct{}

func (everything) Status() Status {
	return Status{ListAt: new(time.Time), Health: member.Tally{Answering: 1}, Endpoints: []member.Endpoint{{URL: "http://m:2379", Used: true}}}
}

func (everything) Health(context.Context, HealthQuery) Health { return Healthy }

func (everything) WritesFail(*Status, *Stats) bool { return true }

func (everything) Stats() Stats {
	count := []Count{{}}
	return Stats{
		Requests: []RequestCount{{}}, Retries: count, Refusals: count, Open: count, Connections: count, Refreshes: count,
		MemberConnections: []ConnectionCount{{}}, MemberBytes: []ByteCount{{}}, MemberLatency: []Latency{{}},
		Certificates: []Certificate{{Member: "m"}}, CertificateFiles: []CertificateFile{{}}, TLSLoads: []TLSLoad{{}},
	}
}

func described(t *testing.T) (rows, names []string) {
	t.Helper()
	samples := make(chan prometheus.Metric)
	go func() { collector{everything{}}.Collect(samples); close(samples) }()
	for sample := range samples {
		found := describedMetric.FindStringSubmatch(sample.Desc().String())
		if found == nil {
			t.Fatalf("unexpected description: %s", sample.Desc())
		}
		labels := strings.FieldsFunc(found[2], func(r rune) bool { return r == ',' })
		slices.Sort(labels)
		rows, names = append(rows, strings.TrimSpace(found[1]+" "+strings.Join(labels, " "))), append(names, found[1])
		if strings.HasSuffix(found[1], "_latency_seconds") {
			names = append(names, found[1]+"_bucket", found[1]+"_count", found[1]+"_sum")
		}
	}
	slices.Sort(rows)
	return slices.Compact(rows), names
}

// TestMetricsAreDocumented checks that docs/reference/metrics.md lists exactly our metrics, labels and
// values.
func TestMetricsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	rows, names := described(t)
	var documented []string
	values := map[string][]string{} // by label
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) < 4 {
			continue
		}
		var first []string
		for _, found := range quotedWord.FindAllStringSubmatch(cells[1], -1) {
			first = append(first, found[1])
		}
		var words []string
		for _, found := range quotedWord.FindAllStringSubmatch(cells[min(3, len(cells)-2)], -1) {
			words = append(words, found[1])
		}
		switch {
		case len(first) == 0:
		case strings.HasPrefix(first[0], "etcdops_proxy_"):
			slices.Sort(words)
			documented = append(documented, strings.TrimSpace(first[0]+" "+strings.Join(words, " ")))
		case len(cells) == 5: // a row in the table of refusals
			values["reason of refusals"] = append(values["reason of refusals"], first[0])
		case len(cells) == 4: // a row in the table of labels
			label := strings.ReplaceAll(strings.TrimSpace(cells[1]), "`", "")
			for _, found := range quotedWord.FindAllStringSubmatch(cells[2], -1) {
				values[label] = append(values[label], found[1])
			}
		}
	}
	slices.Sort(documented)
	if !slices.Equal(rows, documented) {
		t.Errorf("the metrics are\n%s\nbut the page has\n%s", strings.Join(rows, "\n"), strings.Join(documented, "\n"))
	}
	for _, named := range ownMetric.FindAllString(string(page), -1) {
		if !slices.Contains(names, named) {
			t.Errorf("the page mentions %s, which is not a metric", named)
		}
	}
	var reasons, causes []string
	var counters stats.Counters
	for i := range counters.Refusals.Counts {
		reasons = append(reasons, stats.Reason(i).String())
	}
	for i := range counters.Retries {
		causes = append(causes, stats.Cause(i).String())
	}
	for label, want := range map[string][]string{"reason of refusals": reasons, "cause": causes, "reason of endpoints": Unused} {
		if !slices.Equal(values[label], want) {
			t.Errorf("the values of %s are %q, but the page has %q", label, want, values[label])
		}
	}
}

func TestQueriesNameMetrics(t *testing.T) {
	_, names := described(t)
	for _, file := range []string{"../../docs/alerts.yml", "../../docs/alerts_test.yml", "../../docs/dashboard.json"} {
		rules, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		found := ownMetric.FindAllString(string(rules), -1)
		if len(found) == 0 {
			t.Errorf("%s mentions no metric", file)
		}
		for _, named := range found {
			if !slices.Contains(names, named) {
				t.Errorf("%s mentions %s, which is not a metric", file, named)
			}
		}
	}
}
