package scripts

import (
	"os"
	"os/exec"
	"slices"
	"testing"
)

// A test in package commands keeps docs/reference/commands.md equal to the help.
func TestContributingHasARowForEachCommand(t *testing.T) {
	commands := findAll(`(?m)^\| \[([a-z -]+)\]\(#`, read(t, "../docs/reference/commands.md"))
	rows := findAll("(?m)^\\| `([a-z -]+)` \\| `commands/.* \\| `scripts/verify about \\S+` \\|$", read(t, "../CONTRIBUTING.md"))
	if len(commands) == 0 || !slices.Equal(commands, rows) {
		t.Errorf("the help has the commands %q,\nbut CONTRIBUTING.md has rows for %q", commands, rows)
	}
}

func TestContributingNamesPathsThatExist(t *testing.T) {
	for _, path := range findAll("`((?:commands|discover|promote|proxy)/[\\w/.]+)`", read(t, "../CONTRIBUTING.md")) {
		if _, err := os.Stat("../" + path); err != nil {
			t.Error(err)
		}
	}
}

func TestContributingNamesWordsThatSelectScripts(t *testing.T) {
	// go test only notices changes to files and directories that the test itself has read.
	read(t, "verify")
	scriptDirs(t)

	for _, word := range slices.Compact(findAll("`scripts/verify about (?:--list )?(\\S+)`", read(t, "../CONTRIBUTING.md"))) {
		output, err := exec.CommandContext(t.Context(), "./verify", "about", "--list", word).CombinedOutput()
		if err != nil {
			t.Errorf("%v: %s", err, output)
		}
	}
}
