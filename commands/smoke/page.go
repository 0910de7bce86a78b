package smoke

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"etcdops/commands/console"
	"etcdops/discover/access"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// Page returns the screen. agent describes the proxy or member that was tested; it is "" for named endpoints.
func (r *Report) Page(colors console.Palette, agent string) console.Page {
	page := console.Page{Verdict: r.verdict(colors), Healthy: r.Passed}
	if len(r.Endpoints) > 1 {
		page.Tables = []console.Table{r.endpointTable(colors)}
		for _, e := range r.failed() {
			page.Note(e.URL, fmt.Sprintf("%s: %s", e.FailedStep, e.Error))
		}
		r.noteOtherClusters(&page)
		return page
	}
	e := r.Endpoints[0]
	page.Origin = fmt.Sprintf("Tried %s.", cmp.Or(agent, e.URL))
	if e.ClusterID != 0 && e.FailedStep != Connect {
		page.Origin = fmt.Sprintf("Cluster %s, through %s.", e.ClusterID, cmp.Or(agent, e.URL))
	}
	table := console.Table{Header: []string{"STEP", "RESULT", "TIME"}}
	for _, step := range e.Steps {
		table.Add(step.Name, step.style(colors).Sprint(step.Outcome), step.took())
	}
	page.Tables = []console.Table{table}
	page.Note(string(e.FailedStep), e.Error)
	return page
}

// noteOtherClusters names the endpoints that aren't in the cluster of the first one that has answered.
func (r *Report) noteOtherClusters(page *console.Page) {
	var first Endpoint
	for _, e := range r.Endpoints {
		if first.ClusterID == 0 {
			first = e
		} else if e.ClusterID != 0 && e.ClusterID != first.ClusterID {
			page.Note(e.URL, fmt.Sprintf("it belongs to another cluster than %s: %s", first.URL, e.ClusterID))
		}
	}
}

func (r *Report) verdict(colors console.Palette) console.Text {
	failed := r.failed()
	switch {
	case r.Passed && r.ReadOnly:
		return console.Textf("%s Reads and watches work, and writes are refused.", colors.Good.Sprint("Passed."))
	case r.Passed:
		return console.Textf("%s Leases, watches, writes, reads and deletes work.", colors.Good.Sprint("Passed."))
	case len(r.Endpoints) > 1:
		return console.Textf("%s at %d of %d endpoints.", colors.Bad.Sprint("Failed"), len(failed), len(r.Endpoints))
	}
	return console.Textf("%s at the %s step.", colors.Bad.Sprint("Failed"), failed[0].FailedStep)
}

// endpointTable has a row for each endpoint, and a column for each step.
func (r *Report) endpointTable(colors console.Palette) console.Table {
	table := console.Table{Header: []string{"ENDPOINT"}}
	for _, step := range r.Endpoints[0].Steps {
		table.Header = append(table.Header, strings.ToUpper(string(step.Name)))
	}
	for _, e := range r.Endpoints {
		row := []any{e.URL}
		for _, step := range e.Steps {
			if step.Outcome == Failed {
				row = append(row, colors.Bad.Sprint(Failed))
			} else {
				row = append(row, step.took())
			}
		}
		table.Add(row...)
	}
	return table
}

func (s Step) style(colors console.Palette) console.Style {
	return map[Outcome]console.Style{OK: colors.Good, Refused: colors.Good, Failed: colors.Bad, Skipped: colors.Faint}[s.Outcome]
}

func (s Step) took() string {
	if s.Outcome == Skipped {
		return ""
	}
	return console.Latency(time.Duration(s.Seconds * float64(time.Second)))
}

// Failure returns an error that names the first step that has failed, or nil. With flags, which are "" or begin
// with a space, "proxy members" asks the same cluster.
func (r *Report) Failure(flags string, login remote.Credentials) error {
	if r.Passed {
		return nil
	}
	e := r.failed()[0]
	err := fmt.Errorf("the %s step failed at %s: %w", e.FailedStep, e.URL, e.cause)
	if errors.Is(err, rpctypes.ErrAuthFailed) {
		return console.Permanent(console.WithReason(console.ReasonLoginFailed, console.FailHintOnly(console.ExitFailed, err, login.Hint())))
	}
	return console.WithReason(console.ReasonCheckFailed, console.FailHintOnly(console.ExitFailed, err, e.hint(flags)))
}

func (e Endpoint) hint(flags string) prose.Text {
	switch err := e.cause; {
	case access.IsRefusal(err):
		return access.Hint(e.URL)
	case errors.Is(err, errAcceptsWrites), errors.Is(err, errOtherCause) && remote.IsDenied(err):
		return "start the proxy with --proxy readonly, or remove --read-only"
	case errors.Is(err, errOtherEtcd):
		return prose.F("another etcd has taken this port: save any keys that clients have written there, and stop it; then see: `etcdops proxy status%s`", flags)
	case isRefusal(err) && e.FailedStep == Lease:
		return "if this proxy is meant to be read-only, add --read-only"
	case remote.IsDenied(err):
		return "use a --user whose role has access to the keys below --prefix"
	case errors.Is(err, errNotRenewed):
		return prose.F("check that each member can resolve the leader's peer URL, and open a new connection to it; see: `etcdops proxy members%s`", flags)
	case remote.TLSCause(err) != "", errors.As(err, new(remote.SettingError)):
		return "use the same --cacert, --cert and --key as the endpoint's clients"
	case errors.Is(err, os.ErrPermission):
		return "run this command as a user who may connect there"
	}
	return prose.F("see why with: `etcdops proxy members%s`", flags)
}
