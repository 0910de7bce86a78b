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

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/health"
)

const jsonPageFile = "docs/reference/json.md"

// pageValues has the const blocks of each set of values in docs/reference/json.md: a package, and one constant of each block.
// The names of the sets are also in testdata/released.txt.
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
	"dns state":      {"discover/source", "DNSFound"},
	"record state":   {"discover/source", "RecordUsed"},
	"defrag state":   {"commands/defrag", "StatePlanned"},
	"defrag risk":    {"commands/defrag", "RiskHistory"},
	"defrag outcome": {"commands/defrag", "Pending"},
	"test step":      {"commands/smoke", "Connect"},
	"outcome":        {"commands/smoke", "Skipped"},
	"step":           {"promote", "StepAdd"},
}

// docs/reference/json.md has exactly the keys and types that the commands print.
func TestJSONPageHasAllKeys(t *testing.T) {
	page, documented := readJSONPage(t), surface{}
	for _, row := range page["documents"] {
		for _, command := range strings.Split(row[0], ", ") {
			page.addKeys(documented, command, "", row[1])
		}
	}
	compareWithPage(t, jsonPageFile, printedKeys(t), documented)
}

// The samples and the table in "Fields for runbooks" only have keys that their commands print.
func TestJSONPageSamplesHaveRealKeys(t *testing.T) {
	printed := printedKeys(t)
	commands := []string{"proxy status", "proxy members", "proxy promote", "stderr"}
	samples := regexp.MustCompile("(?s)```json\n(.*?)```").FindAllStringSubmatch(readManualPage(t, jsonPageFile), -1)
	fields := readJSONPage(t)["fields for runbooks"]
	if len(samples) != len(commands) || len(fields) == 0 {
		t.Fatalf("found %d samples and %d fields; want a table of fields, and samples of %q", len(samples), len(fields), commands)
	}
	for i, command := range commands {
		sample := surface{}
		sample.addJSON(command, []byte(samples[i][1]))
		if len(sample) == 0 {
			t.Errorf("the sample of %s isn't valid JSON", command)
		}
		for line := range sample {
			if !printed[line] {
				t.Errorf("only in a sample: %s", line)
			}
		}
	}
	for _, row := range fields {
		for command := range strings.SplitSeq(row[1], ", ") {
			for _, key := range inBackticks(row[0]) {
				if line := "json " + command + " ." + key; !printed[line+" string"] && !printed[line+" boolean"] {
					t.Errorf("%s prints no string or boolean %s", command, key)
				}
			}
		}
	}
}

// printedKeys returns the keys and types of all documents, and of errors.
func printedKeys(t *testing.T) surface {
	t.Helper()
	printed := surface{}
	for command, document := range documents {
		env, stdout, _ := testEnv()
		if err := env.PrintJSON(filled(document).Addr().Interface()); err != nil {
			t.Fatal(err)
		}
		printed.addJSON(command, stdout.Bytes())
	}
	env, _, stderr := testEnv()
	env.HoldNotes()
	env.Notef("a note")
	env.Report(programName, console.FailWithAction(console.ExitFailed, errors.New("failed"), "recover", ""), console.FormatJSON)
	printed.addJSON("stderr", stderr.Bytes())
	maps.DeleteFunc(printed, func(line string, _ bool) bool { return strings.Contains(line, ".refusals[].proposal.") }) // it becomes a part of the hint
	return printed
}

// docs/reference/json.md has exactly the values of the constants.
func TestJSONPageHasAllValues(t *testing.T) {
	page, declared, documented := readJSONPage(t), surface{}, surface{}
	declared.addPageValues(parseProduct(t))
	for set := range pageValues {
		for _, row := range page[set] {
			for _, value := range inBackticks(row[0]) {
				documented.add("value of %s = %s", set, value)
			}
		}
	}
	compareWithPage(t, jsonPageFile, declared, documented)
}

// addPageValues adds the values that the code declares for each set in pageValues.
func (s surface) addPageValues(code source) {
	for set, blocks := range pageValues {
		for _, constant := range blocks[1:] {
			for _, value := range code.in(blocks[0]).constBlock(constant) {
				s.add("value of %s = %s", set, value)
			}
		}
	}
}

func compareWithPage(t *testing.T, file string, code, page surface) {
	t.Helper()
	for _, line := range slices.Sorted(maps.Keys(code)) {
		if !page[line] {
			t.Errorf("add to %s: %s", file, line)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(page)) {
		if !code[line] {
			t.Errorf("only in %s: %s", file, line)
		}
	}
}

// jsonPage has the cells of the table rows of each type, by its name in lower case.
type jsonPage map[string][][]string

var typeLink = regexp.MustCompile(`^\[(.*?)\]\(#`)

func readJSONPage(t *testing.T) jsonPage {
	t.Helper()
	return parseTables(readManualPage(t, jsonPageFile))
}

func readManualPage(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func parseTables(text string) jsonPage {
	page, heading := jsonPage{}, ""
	for line := range strings.SplitSeq(text, "\n") {
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		switch {
		case strings.HasPrefix(line, "#"):
			heading = strings.ToLower(strings.TrimLeft(line, "# "))
		case heading == "other values" && len(cells) == 2:
			page[strings.ToLower(cells[0])] = [][]string{cells[1:]}
		case strings.HasPrefix(line, "| `"), heading == "documents" && strings.Contains(line, "](#"):
			page[heading] = append(page[heading], cells)
		}
	}
	return page
}

// addKeys adds the keys of a value, in the form of surface.addJSON. kind is an entry in the column Type.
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
		kinds := strings.Split(row[1], ", ") // one for all keys, or one for each
		for i, key := range inBackticks(row[0]) {
			page.addKeys(s, command, strings.TrimSuffix(fmt.Sprint(path, ".", key), ".*"), kinds[min(i, len(kinds)-1)])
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

func TestEmptyListsAreArrays(t *testing.T) {
	var text strings.Builder
	values := []any{discover.Resolution{}, discover.Source{}, discover.Precedence{}, health.Row{}, health.Verdict{}, health.Measurement{}}
	if err := console.WriteJSON(&text, values, ""); err != nil || strings.Contains(text.String(), "null") || !strings.Contains(text.String(), `"alarms":[]`) {
		t.Errorf("got %s, %v", &text, err)
	}
}
