package smoke

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/commands/console"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/screentest"
)

// answers has the errors that an endpoint returns.
type answers map[StepName]error

func TestScreens(t *testing.T) {
	refusal := status.Error(codes.Unimplemented, "etcdops: /etcdserverpb.Lease/LeaseGrant is refused: this endpoint is read-only")
	readOnly := answers{Lease: refusal, Write: refusal, Delete: refusal}
	var screens strings.Builder
	for _, tc := range []struct {
		name      string
		readOnly  bool
		endpoints []answers
	}{
		{"healthy", false, []answers{nil}},
		{"database full", false, []answers{{Lease: rpctypes.ErrNoSpace}}},
		{"no permission", false, []answers{{Write: rpctypes.ErrPermissionDenied}}},
		{"a read-only proxy", false, []answers{readOnly}},
		{"--read-only", true, []answers{readOnly}},
		{"--read-only, but writes work", true, []answers{nil}},
		{"--read-only, database full", true, []answers{{Write: rpctypes.ErrNoSpace}}},
		{"one of three is frozen", false, []answers{nil, {Connect: remote.ErrNoResponse}, nil}},
	} {
		fmt.Fprintf(&screens, "==== %s\n", tc.name)
		c := console.Console{Stdout: &screens, Stderr: &screens, StdoutWidth: 80, StderrWidth: 80, IsMerged: true}
		c.SetColor(console.ColorNever)
		r := newReport(tc.readOnly, tc.endpoints)
		if err := c.Print("", r, r.Page(c.Out, "the proxy at localhost:2379")); err != nil {
			t.Fatal(err)
		}
		if err := r.Failure("", remote.Credentials{Name: "root", Source: "ETCDCTL_USER"}); err != nil {
			fmt.Fprintf(&screens, "hint: %s\n", console.Hint(err))
		}
		fmt.Fprintln(&screens)
	}
	const file = "../../testdata/screens/smoke-test.txt"
	screentest.Compare(t, file, screens.String())
}

func newReport(readOnly bool, endpoints []answers) *Report {
	r, s := &Report{ReadOnly: readOnly}, &session{Test: Test{ReadOnly: readOnly}}
	for i, errs := range endpoints {
		e := Endpoint{URL: fmt.Sprintf("http://10.0.0.%d:2379", i+1), ClusterID: 0x6f0216a79109344e}
		for _, next := range s.plan() {
			if e.cause != nil {
				e.Steps = append(e.Steps, Step{Name: next.name, Outcome: Skipped})
			} else {
				e.record(next, 1200*time.Microsecond, remote.Explain(nil, errs[next.name]))
			}
		}
		r.Endpoints = append(r.Endpoints, e)
	}
	r.Passed = len(r.failed()) == 0
	return r
}
