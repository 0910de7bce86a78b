package promotion

import (
	"strings"
	"testing"

	"etcdops/promote"
	"etcdops/promote/preflight"
	"etcdops/scripts/testkit/screentest"
)

// TestScreensOfServices shows what the short plan and an update say about each kind of service.
func TestScreensOfServices(t *testing.T) {
	const pid = 260
	var screens strings.Builder
	for _, test := range []struct{ title, unit, mainPID, state string }{
		{"enabled", "etcdops.service", "MainPID=260", "enabled"},
		{"disabled", "etcdops.service", "MainPID=260", "disabled"},
		{"enabled until the next boot", "etcdops.service", "MainPID=260", "enabled-runtime"},
		{"made with systemd-run", "run-u7.service", "MainPID=260", "transient"},
		{"a job or a wrapper script", "runner.service", "MainPID=99", "enabled"},
		{"a user's service", "proxy.service", "MainPID=0", ""},
		{"systemctl fails", "etcdops.service", "", ""},
		{"no service", "", "", ""},
	} {
		env, _, stderr := testEnv()
		env.StderrWidth = 80
		cmd := &command{env: env, opts: &Options{}, service: newService(test.unit, pid, test.mainPID, test.state)}
		cmd.showPromotionPlan(&preflight.Preview{Plan: &promote.Plan{Request: promote.Request{Name: "m4"}}, Members: 3})
		cmd.sayf("To apply them, %s", cmd.service.howToRestart())

		_, rest, _ := strings.Cut(stderr.String(), "as before\n")
		screens.WriteString("==== " + test.title + "\n" + rest)
	}
	screentest.Compare(t, "../../testdata/screens/services.txt", screens.String())
}
