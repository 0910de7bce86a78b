// Package scripts tests how scripts/verify chooses its parts and scripts. It runs none of the real ones.
package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/watchdog"
)

func TestMain(m *testing.M) {
	watchdog.Start()
	m.Run()
}

func TestVerify(t *testing.T) {
	const files = `mkdir -p testdata/{script,crash,screens}
		touch testdata/script/{backup,defrag,promote-3.4,promote-354}.txtar testdata/crash/old-backups.txtar testdata/screens/backup.txt
	`
	const backups = `^The scripts about backup: testdata/crash/old-backups.txtar testdata/script/backup.txtar`
	for _, test := range []struct {
		name, commands string
		want           string // a regular expression for the output, with single spaces
		code           int
	}{
		{"list", "scripts/verify about --list backup", backups + `$`, 0},
		{"from another directory", "cd testdata; ../scripts/verify about backup --list", backups + `$`, 0},
		{"passes", "scripts/verify about backup", backups + ` == crashes .* == script .* TIME crashes passed \d+ s script passed \d+ s$`, 0},
		{"fails", `echo '[[ $* != *crash* ]]' >>bin/go; scripts/verify about backup`, `crashes FAILED \d+ s script passed \d+ s$`, 1},
		{"a dot", "scripts/verify about --list 3.4", `: testdata/script/promote-3.4.txtar$`, 0},
		{"a star", "scripts/verify about '*'", `^verify: no script in testdata has "\*" in its name hint: `, 2},
		{"the extension", "scripts/verify about txtar", `^verify: no script `, 2},
		{"a directory", "scripts/verify about crash", `^verify: no script `, 2},
		{"no word", "scripts/verify about", `^verify: about requires a word hint: `, 2},
		{"an empty word", "scripts/verify about ''", `^verify: about requires a word hint: `, 2},
		{"two words", "scripts/verify about member start", `^verify: unexpected argument "start" hint: `, 2},
		{"unknown flag", "scripts/verify about --lsit backup", `^verify: unexpected argument "--lsit" hint: `, 2},
		{"a part runs all its scripts", "word=backup scripts/verify script", `-run TestScripts/\\Q\\E `, 0},
		{"all parts", `printf '# A comment.\ntrue 1 x\n\nfalse 1 x\n' >scripts/verify-parts.txt; scripts/verify`, `^== true == false PART`, 1},
		{"an argument", "echo 'echo:a/b 1 prints' >scripts/verify-parts.txt; scripts/verify", `^== echo:a/b a/b PART`, 0},
		{"not a part", "scripts/verify none", `^verify: unknown part none hint: .* scripts/verify-parts.txt$`, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			output, code := withStubs(t, files+test.commands)
			if code != test.code || !regexp.MustCompile(test.want).MatchString(strings.Join(strings.Fields(output), " ")) {
				t.Errorf("exit code %d, want %d and %s:\n%s", code, test.code, test.want, output)
			}
		})
	}
}

// Each directory with scripts needs a part that runs it, and that passes the word on.
func TestAboutReachesEveryDirectory(t *testing.T) {
	for _, dir := range scriptDirs(t) {
		output, code := withStubs(t, "mkdir -p "+dir+"; touch "+dir+"/a-word.txtar; scripts/verify about word")
		if code != 0 || !strings.Contains(output, `TestScripts/\Qword\E`) || !strings.Contains(output, "-scripts "+dir) {
			t.Errorf("%s: exit code %d:\n%s", dir, code, output)
		}
	}
}

// The part systemd runs some scripts alone. A run that selects no script would fail.
func TestAboutSplitsTheScriptsForSystemd(t *testing.T) {
	const files = "mkdir -p testdata/systemd; touch testdata/systemd/{proxy-restart,proxy-stop-timeout}.txtar\n"
	for word, want := range map[string][]string{
		"restart": {`\Qrestart\E`},
		"timeout": {`^proxy-stop-timeout$`},
		"proxy":   {`\Qproxy\E`, `^proxy-stop-timeout$`},
	} {
		output, code := withStubs(t, files+"scripts/verify about "+word)
		if code != 0 || !slices.Equal(findAll(`-test.run TestScripts/(\S+)`, output), want) {
			t.Errorf("%s: exit code %d, want runs of %q:\n%s", word, code, want, output)
		}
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

// scriptDirs returns the directories that have scripts, such as "testdata/long".
func scriptDirs(t *testing.T) []string {
	t.Helper()
	scripts, _ := filepath.Glob("../testdata/*/*.txtar")
	dirs := slices.Compact(findAll(`(?m)^\.\./(.*)/`, strings.Join(scripts, "\n")))
	if len(dirs) == 0 {
		t.Fatal("testdata has no scripts")
	}
	return dirs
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

// withStubs runs shell commands in a new directory with scripts/verify and its list of parts. The programs that would
// build, install or run something only print their arguments.
func withStubs(t *testing.T, commands string) (output string, code int) {
	t.Helper()
	const setup = `mkdir -p bin tools docs scripts/package
		echo "$1" >scripts/verify
		echo "$2" >scripts/verify-parts.txt
		for stub in bin/{go,apt-get,unshare} scripts/{isolate,sdbox} tools/tool; do
			printf '#!/usr/bin/env bash\necho "$0" "$@"\n' >$stub
		done
		printf '#!/bin/sh\necho tools/tool\n' >scripts/tools
		chmod +x bin/* scripts/* tools/*
		PATH=$PWD/bin:$PATH
	`
	shell := exec.CommandContext(t.Context(), "bash", "-ec", setup+commands, "bash", read(t, "verify"), read(t, "verify-parts.txt"))
	shell.Dir = t.TempDir()
	shell.Env = []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + filepath.Dir(shell.Dir)}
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
