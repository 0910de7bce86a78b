package yamlfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// KeyForm is the hint for a config file that has no keys where they are expected.
const KeyForm = `write one "flag-name: value" on each line`

// ErrorAt returns a usage error whose message ends with the number and the text of a line.
func (f *File) ErrorAt(line int, hint prose.Text, format string, args ...any) error {
	return console.UsageError(hint, "%w%s", fmt.Errorf(format, args...), f.Cite(line))
}

const invisible = `[\p{Cf}\x{a0}\x{2000}-\x{200a}\x{202f}\x{3000}]`

var (
	// notProblem matches the parts of the library's message that we don't show. The name of an anchor may be a
	// password that begins with a star.
	notProblem      = regexp.MustCompile(`^yaml: (line \d+: )?| '[\w-]{2,}' referenced`)
	tabIndented     = regexp.MustCompile(`^ *\t`)
	invisibleIndent = regexp.MustCompile(`^ *` + invisible)
	// endsWithoutKey matches a text whose last line (group 1) is no comment, item or key.
	endsWithoutKey = regexp.MustCompile(`(?:^|\n) *([^\s#:-](?:[^:\n]|:\S)*)\n\s*$`)
)

// syntaxError returns the usage error for a text that isn't YAML.
func (f *File) syntaxError() error {
	lines := strings.SplitAfter(ForParser(f.File), "\n")
	line, problem := failingLine(lines)
	isJSON := strings.HasPrefix(f.Text, "{") // it may have tabs
	switch text := lines[line-1]; {
	case strings.Contains(text, "\x00"):
		return f.ErrorAt(line, userfile.NotTextHint, "%s %s", f.Path, userfile.NotText)
	case tabIndented.MatchString(text) && !isJSON:
		return f.ErrorAt(line, "indent with spaces", "%s is indented with a tab, which YAML doesn't allow", f.Path)
	}
	return f.ErrorAt(line, `check the indentation, quotes and brackets there, and the space after ":"`,
		"%s isn't valid YAML: %s", f.Path, notProblem.ReplaceAllString(problem, ""))
}

// failingLine returns the line with the mistake, and the library's message. The library names no line, or the one
// where the section begins. So this is the first line after which the text fails as the whole text does.
func failingLine(lines []string) (line int, problem string) {
	problem = problemIn(lines)
	above := lines[:sort.Search(len(lines)-1, func(i int) bool { return problemIn(lines[:i+1]) == problem })]

	// Some mistakes only show on a later line.
	if strings.HasSuffix(problemIn(above), "unexpected end of stream") { // a quote wasn't closed
		return failingLine(above)
	}
	if i := slices.IndexFunc(above, invisibleIndent.MatchString); i >= 0 {
		return i + 1, problem
	}
	text := strings.Join(above, "")
	isKeyInValue := strings.HasSuffix(problem, "not allowed in this context") && strings.Count(lines[len(above)], ": ") < 2
	if at := endsWithoutKey.FindStringSubmatchIndex(text); at != nil && isKeyInValue {
		return 1 + strings.Count(text[:at[2]], "\n"), problem // the value began on that line
	}
	return len(above) + 1, problem
}

// problemIn returns the library's message for some lines, or "". It adds an empty first line, because the message
// for a mistake on line 1 depends on what follows it.
func problemIn(lines []string) string {
	if _, err := decode("\n" + strings.Join(lines, "")); err != nil {
		return err.Error()
	}
	return ""
}

// The mistakes below are valid YAML, and would silently change a setting.
var (
	typographicQuotes = regexp.MustCompile(`^[“‘„«].*[”’“»]$`)
	invisibleAtEnd    = regexp.MustCompile(`^[\x{a0}\p{Cf}]|[\x{a0}\p{Cf}]$|\x{a0}#`)
	invisibleInLine   = regexp.MustCompile(`^[^#]*` + invisible)
	joinedKey         = regexp.MustCompile(`^ +([a-z][a-z-]*):([^\s/\d]|/[^/])`)
)

const retypeHint = "type that line again"

// CheckValue returns a usage error if the text of a value has typographic quotes, or an invisible character at an end.
func CheckValue(place, text string) error {
	switch {
	case typographicQuotes.MatchString(text):
		return console.UsageError(`use straight quotes: "`, "%s has typographic quotes", place)
	case invisibleAtEnd.MatchString(text):
		return console.UsageError(retypeHint, "%s has an invisible character", place)
	}
	return nil
}

// LineOf returns the line on which a value begins or, if it has an invisible character, the line with that.
func (f *File) LineOf(value *yaml.Node) int {
	if invisibleInLine.MatchString(value.Value) {
		return cmp.Or(f.Find(invisibleInLine, value.Line), value.Line)
	}
	return value.Line
}

// CheckInvisible returns a usage error if a line, or one below it, has an invisible character. That would hide a key
// of a manifest, where unknown keys are no error.
func (f *File) CheckInvisible(from int) error {
	if line := f.Find(invisibleInLine, from); line > 0 {
		return f.ErrorAt(line, retypeHint, "%s has an invisible character", f.Path)
	}
	return nil
}

// CheckIndentedKeys returns an error for an indented line such as proxy:readonly, which YAML adds to the value above it.
func (f *File) CheckIndentedKeys(isKey func(string) bool) error {
	for i, line := range strings.Split(f.Text, "\n") {
		if key := joinedKey.FindStringSubmatch(line); key != nil && isKey(key[1]) {
			return f.ErrorAt(i+1, KeyForm, "%s has no space after the colon", f.Path)
		}
	}
	return nil
}
