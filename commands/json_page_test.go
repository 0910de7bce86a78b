package commands

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"etcdops/commands/compat"
	"etcdops/commands/console"
)

// pageValues has the const blocks of each set of values in docs/reference/json.md: a package, and one constant of each block.
var pageValues = map[string][]string{
	"member status":  {"discover/member", "Healthy"},
	"problem":        {"discover/health", "Stopped", "Split"},
	"action":         {"discover/health", "Start", "Wait"},
	"reason":         {"commands/console", "ReasonFailed"},
	"origin":         {"discover", "SetByFlag"},
	"phase":          {"promote", "PhaseProxy"},
	"state":          {"discover/health", "Good"},
	"result":         {"commands/promotion", "StatePlanned"},
	"ending":         {"commands/memberrecover", "StatePlanned"},
	"obstacle":       {"promote/recovery", "EtcdRuns"},
	"gap":            {"discover/health", "NotAsked"},
	"role":           {"discover/health", "RoleVoter"},
	"link":           {"discover/health", "LinkUp", "LinkSilent"},
	"depth":          {"discover/health", "DepthStatus"},
	"failure":        {"discover/member", "NoAPI"},
	"finding":        {"discover/health", "SlowDisk"},
	"speed":          {"discover/health", "LatencyOK"},
	"unused":         {"discover/member", "UnusedLearner"},
	"preference":     {"discover/member", "JustBack"},
	"no check":       {"discover/member", "OneVoter"},
	"hold":           {"proxy/stats", "LeaderStopped"},
	"source":         {"discover", "SourceDiscovery"},
	"source state":   {"discover", "SourceUsed"},
	"peer state":     {"discover", "PeerAnswered"},
	"dns state":      {"discover", "DNSFound"},
	"record state":   {"discover", "RecordUsed"},
	"defrag state":   {"commands/defrag", "StatePlanned"},
	"defrag risk":    {"commands/defrag", "RiskHistory"},
	"defrag outcome": {"commands/defrag", "Pending"},
	"test step":      {"commands/smoke", "Connect"},
	"outcome":        {"commands/smoke", "Skipped"},
	"step":           {"promote", "StepAdd"},
}

// docs/reference/json.md has exactly the keys and types that the commands print.
func TestJSONPageHasAllKeys(t *testing.T) {
	page, printed, documented := readJSONPage(t), surface{}, surface{}
	for command, document := range documents {
		env, stdout, _ := testEnv() // without a Command, there are no former keys
		if err := env.PrintJSON(filled(document).Addr().Interface()); err != nil {
			t.Fatal(err)
		}
		printed.addJSON(command, stdout.Bytes())
	}
	env, _, stderr := testEnv()
	env.HoldNotes()
	env.Notef("a note")
	env.Report(programName, console.FailWithAction(console.ExitFailed, errors.New("failed"), "recover", ""), true)
	printed.addJSON("stderr", stderr.Bytes())
	maps.DeleteFunc(printed, func(line string, _ bool) bool { return strings.Contains(line, ".refusals[].proposal.") }) // it becomes a part of the hint

	for _, row := range page["json"] {
		for _, command := range strings.Split(row[0], ", ") {
			page.addKeys(documented, command, "", row[1])
		}
	}
	for _, name := range compat.Names {
		if name.Kind == compat.Field {
			printed.add("copy `%s` `%s` `%s`", name.Commands, name.Name, name.Now)
		}
	}
	for _, row := range page["copies for older scripts"] {
		documented.add("copy %s", strings.Join(row, " "))
	}
	compareWithPage(t, printed, documented)
}

// docs/reference/json.md has exactly the values of the constants.
func TestJSONPageHasAllValues(t *testing.T) {
	page, code, declared, documented := readJSONPage(t), parseProduct(t), surface{}, surface{}
	for set, blocks := range pageValues {
		for _, constant := range blocks[1:] {
			for _, value := range code.in(blocks[0]).constBlock(constant) {
				declared.add("%s = %s", set, value)
			}
		}
		for _, row := range page[set] {
			for _, value := range inBackticks(row[0]) {
				documented.add("%s = %s", set, value)
			}
		}
	}
	compareWithPage(t, declared, documented)
}

func compareWithPage(t *testing.T, code, page surface) {
	t.Helper()
	for _, line := range slices.Sorted(maps.Keys(code)) {
		if !page[line] {
			t.Errorf("add to docs/reference/json.md: %s", line)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(page)) {
		if !code[line] {
			t.Errorf("only in docs/reference/json.md: %s", line)
		}
	}
}

// jsonPage has the cells of the table rows of each type, by its name in lower case.
type jsonPage map[string][][]string

var typeLink = regexp.MustCompile(`^\[(.*?)\]\(#`)

func readJSONPage(t *testing.T) jsonPage {
	t.Helper()
	text, err := os.ReadFile("../docs/reference/json.md")
	if err != nil {
		t.Fatal(err)
	}
	page, heading := jsonPage{}, ""
	for line := range strings.SplitSeq(string(text), "\n") {
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		switch {
		case strings.HasPrefix(line, "#"):
			heading = strings.ToLower(strings.TrimLeft(line, "# "))
		case heading == "other values" && len(cells) == 2:
			page[strings.ToLower(cells[0])] = [][]string{cells[1:]}
		case strings.HasPrefix(line, "| `"), heading == "json" && strings.Contains(line, "](#"):
			page[heading] = append(page[heading], cells)
		}
	}
	return page
}

// addKeys adds the keys of a value, in the form of surface.addJSON. kind is a cell of the column Type.
func (page jsonPage) addKeys(s surface, command, path, kind string) {
	link := typeLink.FindStringSubmatch(kind)
	if link == nil || pageValues[strings.ToLower(link[1])] != nil {
		if link != nil || kind == "ID" || kind == "time" {
			kind = "string"
		}
		s.add("json %s %s %s", command, path, kind)
		return
	}
	for _, row := range page[link[1]] {
		for _, key := range inBackticks(row[0]) {
			page.addKeys(s, command, strings.TrimSuffix(fmt.Sprint(path, ".", key), ".*"), row[1])
		}
	}
}

func inBackticks(cell string) (words []string) {
	for i, part := range strings.Split(cell, "`") {
		if i%2 == 1 {
			words = append(words, part)
		}
	}
	return words
}
