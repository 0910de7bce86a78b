package backup

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
)

// listedAt expands "[DIR/]CLUSTER:AGE:REVISION[-MARK]" to a backup. AGE is in hours, the revision may begin with R for a raised
// one, and a file without a cluster has a name of the operator's.
func listedAt(now time.Time, short string) *Listed {
	dir, rest := filepath.Split(short)
	fields := strings.Split(strings.Replace(rest, ":R", ":170000000000", 1), ":")
	hours, _ := strconv.Atoi(fields[1])
	saved := now.Add(-time.Duration(hours) * time.Hour)
	b, _ := parseName(fmt.Sprintf("etcd-%s-%s-%s.db", fields[0], saved.Format(timeInName), fields[2]), saved)
	return &Listed{Checked: Checked{File: dir + rest}, Time: saved, backup: b}
}

func TestCheckAge(t *testing.T) {
	for name, test := range map[string]struct {
		files, chosen string
		problem       string // a part of the error; "" = none
		mayMove       bool   // whether the hint offers to move backups away
	}{
		"one cluster":                {files: "a:30:5 a:6:9", chosen: "a:6:9"},
		"one cluster has stopped":    {files: "a:54:5 a:30:9", chosen: "a:30:9", problem: "of cluster a is 30h"},
		"two clusters":               {files: "a:30:5 a:6:9 b:5:1", chosen: "a:6:9 b:5:1"},
		"one of two has stopped":     {files: "a:30:5 b:29:7 b:5:8", chosen: "a:30:5 b:5:8", problem: "of cluster a is", mayMove: true},
		"one of two is only marked":  {files: "a:6:5-doubtful b:5:8", chosen: "b:5:8", problem: "each backup of cluster a", mayMove: true},
		"one of two has a bad clock": {files: "b:5:R1 a:-9:5", chosen: "b:5:R1", problem: "each backup of cluster a", mayMove: true},

		"a restore":                        {files: "a:54:5 a:30:5-doubtful b:6:R1", chosen: "b:6:R1"},
		"a second restore":                 {files: "a:54:5 b:30:R1 c:6:R2", chosen: "c:6:R2"},
		"a restore, and a wrong date":      {files: "a:30:5 b:6:R1 a:-9:4", chosen: "b:6:R1"},
		"a restore, and no backup since":   {files: "a:54:5 b:30:R1", chosen: "b:30:R1", problem: "of cluster b is", mayMove: true},
		"a restore without a raise":        {files: "a:30:5 b:6:9", chosen: "a:30:5 b:6:9", problem: "of cluster a is", mayMove: true},
		"a restore to a lower revision":    {files: "a:30:R2 b:6:R1", chosen: "a:30:R2 b:6:R1", problem: "of cluster a is", mayMove: true},
		"wiped after a restore":            {files: "b:30:R1 a:6:1", chosen: "b:30:R1 a:6:1", problem: "of cluster b is", mayMove: true},
		"beside a cluster restored before": {files: "b:53:R1 a:30:5 b:5:R2", chosen: "b:5:R2 a:30:5", problem: "of cluster a is", mayMove: true},
		"a restore in another directory":   {files: "x/a:30:5 y/b:6:R1", chosen: "x/a:30:5 y/b:6:R1", problem: "of cluster a is"},

		"named files":                      {files: ":30:0 :6:0", chosen: ":6:0"},
		"an old named file":                {files: ":30:0 a:6:5", chosen: "a:6:5"},
		"a named file after a marked one":  {files: "a:30:5-behind :6:0", chosen: ":6:0"},
		"a named file hides no cluster":    {files: "a:30:5 b:6:5 :1:0", chosen: "a:30:5 b:6:5 :1:0", problem: "of cluster a is", mayMove: true},
		"a named file from before a raise": {files: ":54:0 a:30:5 b:6:R1", chosen: "b:6:R1"},
	} {
		t.Run(name, func(t *testing.T) {
			var files []*Listed
			for short := range strings.FieldsSeq(test.files) {
				files = append(files, listedAt(at(9), short))
			}
			chosen, err := checkAge(files, 26*time.Hour, at(9))

			if !slices.EqualFunc(chosen, strings.Fields(test.chosen), func(f *Listed, short string) bool { return f.File == short }) {
				t.Errorf("got %d backups, or others than %s", len(chosen), test.chosen)
			}
			if (err == nil) != (test.problem == "") || !strings.Contains(fmt.Sprint(err), test.problem) {
				t.Errorf("got the error %v, want %q", err, test.problem)
			}
			if hint := console.Hint(err); strings.Contains(string(hint), "move") != test.mayMove {
				t.Errorf("got the hint %q", hint)
			}
		})
	}
}
