package cmdline

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
)

// TestOneMemberHints checks that a terminal with 80 columns shows each suggested command on one line.
func TestOneMemberHints(t *testing.T) {
	program := &cli.Command{Name: "etcdops", Subcommands: []*cli.Command{{Name: "proxy", Subcommands: []*cli.Command{{Name: "members"}}}}}
	for line, want := range map[string]string{
		"endpoint --cluster hashkv": "etcdctl endpoint hashkv --cluster --command-timeout 10m\n",
		"endpoint status":           "etcdops proxy members",
		"move-leader 4f285d21":      "etcdctl --endpoints LEADER_URL move-leader NEW_LEADER_ID;",
		"snapshot save a.db":        "etcdops backup backup.db\n",
		"snapshot restore a.db":     "etcdops help restore\n",
		"snapshot status a.db":      "etcdops backup --check FILE\n",
	} {
		t.Run(line, func(t *testing.T) {
			_, err := Parse(program, strings.Fields(line))
			shown := string(console.Wrap(console.Escape("hint: "+console.Hint(err)), 80)) + "\n"
			if !strings.Contains(shown, want) {
				t.Errorf("%q is missing in\n%s", want, shown)
			}
			for row := range strings.SplitSeq(shown, "\n") {
				if len(row) > 80 {
					t.Errorf("wider than the terminal: %q", row)
				}
			}
		})
	}
}
