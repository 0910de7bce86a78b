package commands

import (
	"errors"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/health/measure"
)

const jsonPageFile = "docs/reference/json.md"

// valueSets has the const blocks of each set of values that docs/reference/json.md lists:
// a package, and one constant of each block. The names of the sets are also in testdata/released.txt.
var valueSets = map[string][]string{
	"member status":  {"discover/member", "Healthy"},
	"problem":        {"discover/health", "Stopped", "Split"},
	"action":         {"discover/health", "Start", "Wait"},
	"reason":         {"commands/console", "ReasonFailed"},
	"phase":          {"promote", "PhaseProxy"},
	"state":          {"discover/health", "Good"},
	"result":         {"commands/promotion", "StatePlanned"},
	"ending":         {"commands/memberrecover", "StatePlanned"},
	"obstacle":       {"promote/recovery", "EtcdRuns"},
	"gap":            {"discover/health", "NotAsked"},
	"role":           {"discover/health", "RoleVoter"},
	"finding":        {"discover/health/measure", "SlowDisk"},
	"speed":          {"discover/health/measure", "LatencyOK"},
	"no check":       {"discover/member", "OneVoter"},
	"source":         {"discover", "SourceDiscovery"},
	"source state":   {"discover", "SourceUsed"},
	"defrag state":   {"commands/defrag", "StatePlanned"},
	"defrag outcome": {"commands/defrag", "Pending"},
	"undelete state": {"commands/keys", "StateListed"},
	"key outcome":    {"commands/keys", "Missing"},
	"test step":      {"commands/smoke", "Connect"},
}

// docs/reference/json.md has a result for each command, and each of its keys is printed with that type. The commands
// print further keys, which aren't meant for scripts.
func TestJSONPageHasRealKeys(t *testing.T) {
	shown := readJSONPage(t).keys(t)
	for _, line := range shown.without(printedKeys(t)) {
		t.Errorf("only in %s: %s", jsonPageFile, line)
	}
	lines := slices.Collect(maps.Keys(shown))
	for command := range documents {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "json "+command+" .") }) {
			t.Errorf("add to %s: the result of %s", jsonPageFile, command)
		}
	}
}

// The sample and the table in "Fields for runbooks" only have keys that the rest of the page describes.
func TestJSONPageSamplesHaveRealKeys(t *testing.T) {
	page := readJSONPage(t)
	shown, fields := page.keys(t), page["fields for runbooks"]
	samples := regexp.MustCompile("(?s)```json\n(.*?)```").FindAllStringSubmatch(readManualPage(t, jsonPageFile), -1)
	if len(samples) != 1 || len(fields) == 0 {
		t.Fatalf("found %d samples and %d fields; want a table of fields, and one sample of proxy members", len(samples), len(fields))
	}
	sample := surface{}
	sample.addJSON("proxy members", []byte(samples[0][1]))
	if len(sample) == 0 {
		t.Error("the sample isn't valid JSON")
	}
	for _, line := range sample.without(shown) {
		t.Errorf("only in the sample: %s", line)
	}
	for _, row := range fields {
		for command := range strings.SplitSeq(row[1], ", ") {
			for _, key := range inBackticks(row[0]) {
				if line := "json " + command + " ." + key; !shown[line+" string"] && !shown[line+" boolean"] {
					t.Errorf("%s has no string or boolean %s", command, key)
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

// Each set of values in docs/reference/json.md has exactly the values of its constants.
func TestJSONPageHasAllValues(t *testing.T) {
	page, code, declared := readJSONPage(t), parseProduct(t), surface{}
	for set := range valueSets {
		declared.addValues(code, set)
	}
	shown := page.values()
	for _, line := range declared.without(shown) {
		t.Errorf("add to %s: %s", jsonPageFile, line)
	}
	for _, line := range shown.without(declared) {
		t.Errorf("only in %s: %s", jsonPageFile, line)
	}
}

// addValues adds the values that the code declares for a set in valueSets.
func (s surface) addValues(code source, set string) {
	blocks := valueSets[set]
	for _, constant := range blocks[1:] {
		for _, value := range code.in(blocks[0]).constBlock(constant) {
			s.add("value of %s = %s", set, value)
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
		case heading == "other values" && len(cells) == 2 && strings.HasPrefix(cells[1], "`"):
			page[strings.ToLower(cells[0])] = [][]string{cells[1:]}
		case strings.HasPrefix(line, "| `"), heading == "documents" && strings.Contains(line, "](#"):
			page[heading] = append(page[heading], cells)
		}
	}
	return page
}

// keys returns the keys and types that the page shows, in the form of surface.addJSON. It fails the test if a table
// belongs to no document, because nothing would check that table.
func (page jsonPage) keys(t *testing.T) surface {
	t.Helper()
	shown, unused := surface{}, maps.Clone(page)
	delete(unused, "documents")
	delete(unused, "fields for runbooks")

	var add func(command, path, kind string) // kind is an entry in the column Type
	add = func(command, path, kind string) {
		link := typeLink.FindStringSubmatch(kind)
		if link == nil {
			if kind == "ID" || kind == "time" {
				kind = "string"
			}
			shown.add("json %s %s %s", command, path, kind)
			return
		}
		name := strings.ToLower(link[1])
		delete(unused, name)
		switch {
		case page[name] == nil:
			t.Errorf("%s doesn't describe the type %q", jsonPageFile, name)
		case valueSets[name] != nil:
			add(command, path, "string")
		default:
			for _, row := range page[name] {
				kinds := strings.Split(row[1], ", ") // one for all keys, or one for each
				for i, key := range inBackticks(row[0]) {
					add(command, strings.TrimSuffix(path+"."+key, ".*"), kinds[min(i, len(kinds)-1)])
				}
			}
		}
	}
	for _, row := range page["documents"] {
		for command := range strings.SplitSeq(row[0], ", ") {
			add(command, "", row[1])
		}
	}
	for name := range unused {
		t.Errorf("no key in %s has the type %q", jsonPageFile, name)
	}
	return shown
}

// values returns the values that the page shows, in the form of surface.addValues.
func (page jsonPage) values() surface {
	shown := surface{}
	for set := range valueSets {
		for _, row := range page[set] {
			for _, value := range inBackticks(row[0]) {
				shown.add("value of %s = %s", set, value)
			}
		}
	}
	return shown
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
	values := []any{discover.Resolution{}, discover.Source{}, discover.Precedence{}, health.Row{}, health.Verdict{}, measure.Measurement{}}
	if err := console.WriteJSON(&text, values, ""); err != nil || strings.Contains(text.String(), "null") || !strings.Contains(text.String(), `"alarms":[]`) {
		t.Errorf("got %s, %v", &text, err)
	}
}
