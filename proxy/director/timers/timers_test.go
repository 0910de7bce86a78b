package timers

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sources returns the product's files that match the patterns, by their paths.
func sources(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(pattern)
		if len(paths) == 0 {
			t.Fatalf("nothing matches %s", pattern)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(path, "_test.go") {
				files[path] = string(text)
			}
		}
	}
	return files
}

func TestNoDurationsElsewhere(t *testing.T) {
	unit := regexp.MustCompile(`time\.(Microsecond|Millisecond|Second|Minute|Hour)\b`)
	for path, text := range sources(t, "../*.go", "../probe/*.go", "../state/*.go", "../../h[12]/*.go") {
		for line := range strings.Lines(text) {
			if unit.MatchString(line) && !strings.Contains(line, ".Round(") {
				t.Errorf("%s has a duration that belongs in timers.go: %s", path, line)
			}
		}
	}
}

func TestStateMachineHasNoClock(t *testing.T) {
	impure := regexp.MustCompile(`time\.(Now|Since|Until|After|Sleep|New|Tick)|\tgo |\bchan\b|"(sync|sync/atomic|context|net|os|io)"`)
	for path, text := range sources(t, "../state/*.go") {
		if found := impure.FindString(text); found != "" {
			t.Errorf("%s has %s", path, found)
		}
	}
}
