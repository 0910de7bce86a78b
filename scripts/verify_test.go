// Package scripts tests how scripts/verify chooses its parts. It runs none of the real ones.
package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/watchdog"
)

func TestMain(m *testing.M) {
	watchdog.Start()
	m.Run()
}

// smallTable has parts that run the shell's own commands of these names.
const smallTable = `# A comment.
true  1  passes
	a/*.go
	c/*_test.go
false 2  fails
	b/* d/

all   -  every part
	go.mod
none  -  no part
	*.md *_test.go
`

func TestChanged(t *testing.T) {
	needs.Program(t, "git")
	const list = "; scripts/verify changed --list"
	for _, test := range []struct {
		name, commands string
		want           string // a regular expression for the output, with single spaces
		code           int
	}{
		{"nothing", ":" + list, `^No part is needed`, 0},
		{"only the row none", "touch x.md a/x_test.go; scripts/verify changed", `^No part is needed[^=]*$`, 0},
		{"edited", "echo >>a/one.go" + list, `BY true 1 a/one.go total 1$`, 0},
		{"untracked", "mkdir a/d; touch 'a/d/ä b.go'" + list, `BY true 1 a/d/ä b.go total 1$`, 0},
		{"ignored", "echo .gitignore >.gitignore" + list, `^No part is needed`, 0},
		{"deleted", "rm b/two" + list, `BY false 2 b/two total 2$`, 0},
		{"renamed", "git mv a/one.go b" + list, `BY true 1 a/one.go false 2 b/one.go total 3$`, 0},
		{"committed", "rm b/two; git commit -qam x" + list + " HEAD~", `BY false 2 b/two total 2$`, 0},
		{"on a branch", "git checkout -qb x; rm b/two; git commit -qam x" + list, `BY false 2 b/two total 2$`, 0},
		{"without main", "git branch -m x; rm b/two" + list, `BY false 2 b/two total 2$`, 0},
		{"a test", "mkdir c; touch c/x_test.go" + list, `BY true 1 c/x_test.go total 1$`, 0},
		{"a directory", "mkdir d; touch d/x.go" + list, `BY false 2 d/x.go total 2$`, 0},
		{"not its tests or subdirectories", "mkdir -p d/e; touch d/x_test.go d/e/x.md" + list, `^No part is needed`, 0},
		{"an argument", "echo 'echo:a/b 1 prints' >scripts/verify-parts.txt; scripts/verify", `^== echo:a/b a/b PART`, 0},
		{"the row all", "touch go.mod" + list, `BY true 1 go.mod false 2 go.mod total 3$`, 0},
		{"in no row", "touch new" + list, `^verify: new is in no row .* true 1 new false 2 new total 3$`, 0},
		{"a part passes", "rm a/one.go; cd b; ../scripts/verify changed", `total 1 == true PART RESULT TIME true passed \d+ s$`, 0},
		{"a part fails", "touch go.mod; scripts/verify changed", `true passed \d+ s false FAILED`, 1},
		{"all parts", "scripts/verify", `^== true == false PART`, 1},
		{"not a part", "scripts/verify none", `^verify: unknown part none hint: .* scripts/verify-parts.txt$`, 2},
		{"unknown commit", "scripts/verify changed nope", `^verify: nope is not a commit of this repository hint: [^:]*$`, 2},
		{"a path as the commit", "scripts/verify changed a", `^verify: a is not a commit`, 2},
		{"two commits", "scripts/verify changed HEAD main", `^verify: unexpected argument main hint: `, 2},
		{"unknown flag", "scripts/verify changed --lsit", `^verify: unexpected argument --lsit hint: `, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			output, code := inRepository(t, smallTable, test.commands)
			if code != test.code || !regexp.MustCompile(test.want).MatchString(strings.Join(strings.Fields(output), " ")) {
				t.Errorf("exit code %d, want %d and %s:\n%s", code, test.code, test.want, output)
			}
		})
	}
}

func TestChangedReadsTheRealTable(t *testing.T) {
	const change = "mkdir -p proxy/director; touch proxy/director/new{,_test}.go; scripts/verify changed --list"
	output, code := inRepository(t, read(t, "verify-parts.txt"), change)
	if code != 0 || !slices.Equal(findAll(`(?m)^(\S+) +\d+ `, output), []string{"machines", "race", "sim"}) {
		t.Errorf("exit code %d:\n%s", code, output)
	}
}

func TestEveryPartHasARow(t *testing.T) {
	_, script, _ := strings.Cut(read(t, "verify"), "\n# The parts.")
	script, _, _ = strings.Cut(script, "\n# The end of the parts.")
	functions := findAll(`(?m)^(\w+)\(\)`, script)
	rows := slices.Compact(findAll(`(?m)^(\w+)\S* +\d+ `, read(t, "verify-parts.txt")))
	if len(rows) == 0 || !slices.Equal(functions, rows) {
		t.Errorf("verify has the parts %q,\nbut verify-parts.txt has %q", functions, rows)
	}
}

func TestEveryFuzzTestHasARow(t *testing.T) {
	var packages []string
	for _, file := range gitFiles(t, "grep", "-lz", "^func Fuzz", "--", "*_test.go") {
		packages = append(packages, filepath.Dir(file))
	}
	slices.Sort(packages)
	packages = slices.Compact(packages)
	if rows := findAll(`(?m)^fuzz:(\S+)`, read(t, "verify-parts.txt")); !slices.Equal(packages, rows) {
		t.Errorf("%q have fuzz tests,\nbut verify-parts.txt has rows for %q", packages, rows)
	}
}

func TestTableMatchesTheRepository(t *testing.T) {
	files := gitFiles(t, "ls-files", "-z")
	unknown := slices.Clone(files)
	for _, row := range readRows(t) {
		for pattern, matches := range row.patterns {
			if !slices.ContainsFunc(files, matches) {
				t.Errorf("%s in verify-parts.txt matches no tracked file", pattern)
			}
			unknown = slices.DeleteFunc(unknown, matches)
		}
	}
	if len(unknown) > 0 {
		t.Errorf("add these files to a row of verify-parts.txt: %q", unknown)
	}
}

// TestBudgets limits the minutes for a change to one page, and to all files of one directory. With -v, it prints them.
func TestBudgets(t *testing.T) {
	const pageMinutes, dirMinutes = 5, 20
	rows := readRows(t)
	check := func(name string, files []string, budget int) {
		parts, minutes := selectParts(rows, files)
		if minutes > budget {
			t.Errorf("%s selects %d minutes, want at most %d: %s", name, minutes, budget, parts)
		} else if testing.Verbose() {
			t.Logf("%2d %s %s", minutes, name, parts)
		}
	}
	dirs := map[string][]string{}
	for _, file := range gitFiles(t, "ls-files", "-z", "--", ":!go.mod", ":!go.sum") { // these two change every package
		if strings.HasSuffix(file, ".md") {
			check(file, []string{file}, pageMinutes)
		}
		dir, _, _ := strings.Cut(filepath.Dir(file), "/testdata") // a package includes its test data
		dirs[dir] = append(dirs[dir], file)
	}
	for dir, files := range dirs {
		check(dir, files, dirMinutes)
	}
}

// row is a row of verify-parts.txt. The row "all" has the minutes of all parts.
type row struct {
	name     string
	minutes  int
	patterns map[string]func(file string) bool
}

func readRows(t *testing.T) (rows []row) {
	t.Helper()
	total := 0
	for _, match := range regexp.MustCompile(`(?m)^(\w\S*) +(\d+|-) .*((?:\n\t.*)*)`).FindAllStringSubmatch(read(t, "verify-parts.txt"), -1) {
		r := row{name: match[1], patterns: map[string]func(string) bool{}}
		r.minutes, _ = strconv.Atoi(match[2]) // 0 for "-"
		total += r.minutes
		if r.name == "all" {
			r.minutes = total
		}
		for pattern := range strings.FieldsSeq(match[3]) {
			expression := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$")
			r.patterns[pattern] = func(file string) bool {
				return strings.HasSuffix(file, "_test.go") == strings.HasSuffix(pattern, "_test.go") &&
					(expression.MatchString(file) || filepath.Dir(file)+"/" == pattern)
			}
		}
		rows = append(rows, r)
	}
	return rows
}

func selectParts(rows []row, files []string) (parts []string, minutes int) {
	for _, row := range rows {
		for _, matches := range row.patterns {
			if row.minutes > 0 && slices.ContainsFunc(files, matches) {
				parts = append(parts, row.name)
				minutes += row.minutes
				break
			}
		}
	}
	return parts, minutes
}

// gitFiles returns the files of this repository that a git command with -z lists.
func gitFiles(t *testing.T, args ...string) []string {
	t.Helper()
	git := exec.CommandContext(t.Context(), "git", append([]string{"-c", "safe.directory=*"}, args...)...) // root may test a user's clone
	git.Dir = ".."
	listed, err := git.Output()
	if err == nil && len(listed) == 0 {
		err = os.ErrNotExist
	}
	needs.Check(t, "git and a clone of the repository", err)
	return strings.Split(strings.TrimSuffix(string(listed), "\x00"), "\x00")
}

// inRepository runs shell commands in a new git repository with scripts/verify, a table, a/one.go and b/two.
func inRepository(t *testing.T, table, commands string) (output string, code int) {
	t.Helper()
	needs.Program(t, "git")
	const setup = `mkdir scripts a b; echo one >a/one.go; echo two >b/two
		echo "$1" >scripts/verify; chmod +x scripts/verify; echo "$2" >scripts/verify-parts.txt
		git init -q --template= -b main; git add .; git commit -qm first
	`
	shell := exec.CommandContext(t.Context(), "bash", "-ec", setup+commands, "bash", read(t, "verify"), table)
	shell.Dir = t.TempDir()
	shell.Env = []string{
		"PATH=" + os.Getenv("PATH"), "TMPDIR=" + filepath.Dir(shell.Dir), "GIT_CONFIG_NOSYSTEM=1",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=maintenance.auto", "GIT_CONFIG_VALUE_0=false", // it would run in the background
		"GIT_AUTHOR_NAME=test", "GIT_COMMITTER_NAME=test", "EMAIL=test@example.com",
	}
	text, err := shell.CombinedOutput()
	if shell.ProcessState == nil {
		t.Fatal(err)
	}
	return string(text), shell.ProcessState.ExitCode()
}

// findAll returns the first group of each match, sorted.
func findAll(expression, text string) (found []string) {
	for _, match := range regexp.MustCompile(expression).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	slices.Sort(found)
	return found
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
