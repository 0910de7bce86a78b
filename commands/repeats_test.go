package commands

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/report"
	"etcdops/discover/health"
)

// A failed check gives its cause once, and each step once: to whoever reads both streams, and to whoever only reads
// standard error.
func TestFailedChecksSayItOnce(t *testing.T) {
	checks := map[string]func(*console.Console, screenCluster) error{
		"status --check": func(c *console.Console, in screenCluster) error {
			r := report.NewStatus(in.status(), nil)
			return errors.Join(c.Print("", r, r.Page(c, "")), r.Check())
		},
		"members --check": func(c *console.Console, in screenCluster) error {
			r := report.NewMembers(in.cluster(health.DepthFreshLinks), "", nil)
			return errors.Join(c.Print("", r, r.Page(c, "")), r.Check())
		},
		"members --may-stop m1": func(c *console.Console, in screenCluster) error {
			return report.NewMembers(in.cluster(health.DepthHeartbeats), "", nil).PrintMayStop(c, "m1", "")
		},
	}
	for command, check := range checks {
		for _, in := range clusters {
			for _, isMerged := range []bool{true, false} {
				env, _, stderr := testEnv()
				if isMerged {
					env.Stdout, env.IsMerged = stderr, true
				}
				err := check(&env.Console, in)
				if err == nil {
					continue
				}
				env.Report(command, err, "")
				if repeated := repeatIn(stderr.String()); repeated != "" {
					t.Errorf("%s, %s: %q is repeated in:\n%s", in.name, command, repeated, stderr)
				}
				if !isMerged && !regexp.MustCompile(`(?m)^etcdops: .+\nhint: .+`).Match(stderr.Bytes()) {
					t.Errorf("%s, %s: no cause or no hint in:\n%s", in.name, command, stderr)
				}
			}
		}
	}
}

var (
	notProse   = regexp.MustCompile(`(?m)^(\S.*  .*|Cluster \w+, through .*)$`) // rows of tables, and who was asked
	pasteLine  = regexp.MustCompile(`(?m)^  .*$`)                               // two conditions may lead to the same command
	hexID      = regexp.MustCompile(`\b[0-9a-f]{16}\b`)
	endOfPart  = regexp.MustCompile(`[.;:]\s|[()\n]`)
	rowsReason = regexp.MustCompile(`(?m)(?:m\d: |\()([a-z]+ [a-z ]+)(?:[;)]|$)`)
)

// repeatIn returns what a text has too often, or "": an ID more than twice, which is once for the cause and once for a
// command, or a sentence or a member's reason more than once.
func repeatIn(text string) string {
	text = notProse.ReplaceAllString(text, "")
	for _, id := range hexID.FindAllString(text, -1) {
		if strings.Count(text, id) > 2 {
			return id
		}
	}
	for _, found := range rowsReason.FindAllStringSubmatch(text, -1) {
		if strings.Count(text, found[1]) > 1 {
			return found[1]
		}
	}

	seen := map[string]bool{}
	for _, part := range endOfPart.Split(pasteLine.ReplaceAllString(text, ""), -1) {
		if part = strings.TrimSpace(part); seen[part] && len(strings.Fields(part)) > 3 {
			return part
		}
		seen[part] = true
	}
	return ""
}
