package commands

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"etcdops/scripts/testkit/screentest"
)

const pairsLegend = `A cell has four results, for these clusters in its row and its column: A and A, A and B, A and S,
S and B. S doesn't answer. A result is the cluster that the command uses, or else its exit code.
`

// Each command, with each pair of ways to name a cluster. The table is in testdata/screens/two-clusters.txt.
func TestEachPairOfWays(t *testing.T) {
	screen, err := filepath.Abs("../testdata/screens/two-clusters.txt")
	if err != nil {
		t.Fatal(err)
	}
	if runsInBackground(t, screen) {
		return
	}
	s := startTwoClusters(t)
	without := func(names ...string) []way {
		return slices.DeleteFunc(slices.Clone(clusterWays), func(w way) bool { return slices.Contains(names, w.name) })
	}
	table := pairsLegend + s.pairs("members --check -o json", clusterWays)
	table += s.pairs("etcdctl put k v", without("--initial-cluster", "--data-dir"))
	s.raiseAlarms()
	table += s.pairs("defrag --dry-run -o json", clusterWays) + s.pairs("defrag --compact --dry-run -o json", clusterWays)
	s.stopMembers()
	table += s.pairs("member recover --dry-run --etcd embedded -o json", memberWays)
	s.check([]typed{{line: "etcdops member recover --dry-run --etcd embedded --config-file rootA/etc/etcd.env", stderr: []string{"!ignored"}}})
	screentest.Compare(t, screen, table)
}

// pairs returns the table for one command.
func (s *twoClusters) pairs(command string, ways []way) string {
	var table strings.Builder
	fmt.Fprintf(&table, "\netcdops %s\n%23s", command, "")
	for n := range ways {
		fmt.Fprintf(&table, " %4d", n+1)
	}
	for i, row := range ways {
		fmt.Fprintf(&table, "\n%2d %-20s%s", i+1, row.name, strings.Repeat("    -", i+1))
		for _, column := range ways[i+1:] {
			table.WriteString(" ")
			for _, pair := range []string{"AA", "AB", "AS", "SB"} {
				table.WriteString(s.used(command, row.to(pair[:1]), column.to(pair[1:])))
			}
		}
	}
	return table.String() + "\n"
}
