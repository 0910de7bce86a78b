// Command breaks shows that the simulation can fail. It breaks the proxy in one way at a time, without changing any
// file, and expects a certain failure. Run it in the repository's root: go run ./scripts/testkit/sim/breaks
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// mutation is a deliberate bug.
type mutation struct {
	name           string
	file, old, new string
	tests          string // for -run
	want           string // a part of their output
}

var mutations = []mutation{
	{
		"the policy repeats a sent write", "proxy/director/retry.go", "(!class.IsRead || h.isResent)", "h.isResent",
		"TestSentWriteIsNeverRepeated", "a write was applied 2 times",
	},
	{
		"gRPC repeats a sent write", "proxy/h2/result.go", "IsSent: sent,", "",
		"TestSentWriteIsNeverRepeated", "a write was applied 2 times",
	},
	{
		"HTTP repeats a sent write", "proxy/h1/result.go", "IsSent: a.sent,", "",
		"TestSentWriteIsNeverRepeated", "a write was applied 2 times",
	},
	{
		"a move skips its read", "proxy/director/move.go", "hasAll := s.awaitCatchUp(to, m.seen)", "hasAll := true",
		"TestClientReadsOwnWriteAcrossReturn", "a client hasn't read its own write",
	},
	{
		"writes don't wait for a leader", "proxy/director/pick.go", "return hold == nil", "return hold == nil || true",
		"TestWritesOutlastSlowElection", "want success",
	},
	{
		"no read goes before a write", "proxy/director/leader.go", "case e.d.SkipLeaderCheck:", "case true:",
		"TestLostLeaderCostsOneElection", "want success",
	},
	{
		"any end of an inline check shows a leader", "proxy/h2/leader_check.go", "status == c.status", "true",
		"TestFailedInlineCheckProvesNothing", "want success",
	},
	{
		"a stuck renewal stays", "proxy/director/overdue.go", "return c.reviewRenewal(e, o, waited)", "return false",
		"TestLeasesOutlastLostLeader", "although a leader could be reached",
	},
	{
		"a watch loses events", "proxy/h2/response.go", "	var done int",
		`if strings.HasSuffix(hs.s.path, "Watch") && len(p) > 0 && p[len(p)-1] == '3' { p = nil }; var done int`,
		"TestSeeds/^1$", "has missed or repeated an event",
	},
	{
		"an idle proxy keeps probing", "proxy/director/state/link.go", "m.total().Sessions > 0", "true",
		"TestSeeds/^1$", "an idle proxy has sent",
	},
	{
		"a held write's memory isn't freed", "proxy/director/wait.go", "memory.Add(-waitingCallBytes)", "",
		"TestWritesOutlastSlowElection", "bytes count as used",
	},
}

func main() {
	code := 0
	for _, m := range mutations {
		if err := m.try(); err != nil {
			fmt.Printf("FAILED  %s: %v\n", m.name, err)
			code = 1
		} else {
			fmt.Printf("caught  %s\n", m.name)
		}
	}
	os.Exit(code)
}

// try returns nil if the tests notice the mutation.
func (m mutation) try() error {
	source, err := os.ReadFile(m.file)
	if err != nil {
		return err
	}
	if n := strings.Count(string(source), m.old); n != 1 {
		return fmt.Errorf("%s has %q %d times: update the table in scripts/testkit/sim/breaks", m.file, m.old, n)
	}
	dir, err := os.MkdirTemp("", "etcdops-breaks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	broken, overlay := filepath.Join(dir, "broken.go"), filepath.Join(dir, "overlay.json")
	replacements, _ := json.Marshal(map[string]any{"Replace": map[string]string{m.file: broken}})
	err = errors.Join(os.WriteFile(broken, []byte(strings.Replace(string(source), m.old, m.new, 1)), 0o600), os.WriteFile(overlay, replacements, 0o600))
	if err != nil {
		return err
	}
	output, err := exec.Command("go", "test", "-overlay", overlay, "-vet", "off", "-count", "1", "-run", m.tests, "./scripts/testkit/sim").CombinedOutput()
	if err == nil || !strings.Contains(string(output), m.want) {
		return fmt.Errorf("%s didn't fail with %q:\n%.2000s", m.tests, m.want, output)
	}
	return nil
}
