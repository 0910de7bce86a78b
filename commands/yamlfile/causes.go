package yamlfile

import (
	"fmt"
	"regexp"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// KeyForm is the hint for a config file that has no keys where they are expected.
const KeyForm = `write one "flag-name: value" on each line`

const renderHint = "put the real value there: etcdops expands no templates and no variables"

var (
	// Template matches the placeholders of Jinja, Go and ERB.
	Template = regexp.MustCompile(`\{\{.*\}\}|\{%.*%\}|<%.*%>`)
	// Variable matches the placeholders of Terraform, Kubernetes and the shell. A random password may match too.
	Variable = regexp.MustCompile(`[$%][{(]|\$[A-Z_]{2}`)
)

// cause is a mistake that people make in a config file. It has either a filter, which is a command that corrects the
// text, or a hint.
type cause struct {
	pattern         *regexp.Regexp
	problem, filter string
	hint            prose.Text
}

var (
	tab          = cause{regexp.MustCompile(`^ *\t`), "is indented with a tab, and YAML only allows spaces", "expand -i -t 2", ""}
	noBreakSpace = cause{regexp.MustCompile(`^[^#]*\x{a0}`), "has a no-break space", `sed 's/\xc2\xa0/ /g'`, ""}
	invisible    = cause{regexp.MustCompile(`^[^#]*[\x00-\x08\x0b-\x1f\x7f-\x9f\p{Cf}\x{2000}-\x{200a}\x{202f}\x{3000}]`), "has an invisible character", "", "type that line again"}
	unrendered   = cause{regexp.MustCompile(`^[^#]*(` + Template.String() + `)`), "has a template that wasn't rendered", "", renderHint}
	noSpace      = cause{regexp.MustCompile(`^ *([a-z][a-z-]*):([^\s/\d]|/[^/])`), "has no space after the colon", `sed -E 's/^( *[^ :#]+):([^ /]|\/[^/])/\1: \2/'`, ""}
	fence        = cause{regexp.MustCompile("^```"), "is a code fence of Markdown", "", "remove the fences around the text"}
	notUTF8      = cause{regexp.MustCompile(`^[^#]*\x{fffd}`), "isn't in UTF-8", "iconv -f WINDOWS-1252 -t UTF-8", ""}
)

// manifestCauses are the reasons why a line of a manifest isn't YAML. Flags and variables are no mistake there.
var manifestCauses = []cause{tab, fence, noBreakSpace, invisible, noSpace, unrendered}

// configCauses are the reasons why a line of a config file isn't YAML, or has no known key.
var configCauses = []cause{
	tab,
	fence,
	{regexp.MustCompile(`^\[(Unit|Service)\]`), "begins a systemd unit", "", "leave that file as it is, and use flags such as --endpoints, --cacert, --cert and --key"},
	noBreakSpace,
	invisible,
	{
		regexp.MustCompile(`^(export )?ETCD_\w+ *[=:]`), "sets an environment variable; a key is its flag's name, such as data-dir",
		`sed -E 's/^;/#/; /#.*ETCD_/b; s/^\W*(export )?ETCD_(\w+) *[=:] */\L\2: /; :a; s/^([a-z0-9-]+)_/\1-/; ta'`, "",
	},
	{regexp.MustCompile(`^--?[a-z]`), "has a flag; a key has no leading dashes", "", KeyForm},
	{regexp.MustCompile(`^[a-z][\w-]* *=`), `has "=" instead of ": "`, `sed -E 's/^([^ :=#]+) *= */\1: /'`, ""},
	noSpace,
	unrendered,
	{regexp.MustCompile(`^[^#]*(` + Variable.String() + `)`), unrendered.problem, "", renderHint},
}

// valueCauses are the reasons why a value is valid YAML, but not what its author meant.
var valueCauses = []cause{
	{regexp.MustCompile(`^\x{a0}|\x{a0}($|#)`), noBreakSpace.problem, noBreakSpace.filter, ""},
	{regexp.MustCompile(`^\p{Cf}|\p{Cf}$`), invisible.problem, "", invisible.hint},
	{regexp.MustCompile(`^[“‘„«].*[”’“»]$`), "has typographic quotes", `sed -E 's/“|”|„|‘|’|«|»/"/g'`, ""},
	notUTF8,
}

// These limit the search for a cause, so that it is quick in a file that is no config file at all.
const (
	maxLineLen = 500
	maxLines   = 2000
)

// CauseOn returns the usage error for a known mistake on a line, or nil.
func (f *File) CauseOn(line int) error { return f.causeBetween(line, line) }

// CauseFrom is like CauseOn, but also searches the lines that follow.
func (f *File) CauseFrom(line int) error { return f.causeBetween(line, line+maxLines) }

func (f *File) causeBetween(first, last int) error {
	causes, number := configCauses, 0
	if f.IsManifest {
		causes = manifestCauses
	}
	isJSON := strings.HasPrefix(f.Text, "{\n")

	for line := range strings.SplitSeq(f.Text, "\n") {
		number++
		if number < first || number > last {
			continue
		}
		for _, c := range causes {
			if (c != tab || !isJSON) && c.pattern.MatchString(line[:min(len(line), maxLineLen)]) {
				return f.failure(c, f.Line(number))
			}
		}
	}
	return nil
}

// CheckValue returns the usage error for a known mistake in the text of a value, or nil.
func (f *File) CheckValue(place, text string) error {
	for _, c := range valueCauses {
		if c.pattern.MatchString(text) {
			return f.failure(c, place)
		}
	}
	return nil
}

// CheckIndentedKeys returns an error for an indented line such as proxy:readonly, which YAML adds to the value above it.
func (f *File) CheckIndentedKeys(isKey func(string) bool) error {
	number := 0
	for line := range strings.Lines(f.Text) {
		number++
		if key, _, _ := strings.Cut(strings.TrimLeft(line, " "), ":"); isKey(key) && line[0] == ' ' && noSpace.pattern.MatchString(line) {
			return f.failure(noSpace, f.Line(number))
		}
	}
	return nil
}

// Unrendered returns the usage error for a template at a place.
func Unrendered(place string) error {
	return console.UsageError(unrendered.hint, "%s %s", place, unrendered.problem)
}

// Line names a line in a message.
func (f *File) Line(number int) string { return fmt.Sprintf("line %d of %s", number, f.Path) }

// failure returns the error for a cause at a place in the file.
func (f *File) failure(c cause, place string) error {
	switch {
	case c.filter == "": // the cause has its own hint
	case f.IsManifest: // the kubelet would start a converted copy in the same directory
		c.hint = "type that line again, with plain spaces"
	default:
		c.hint = userfile.ConvertHint(f.Path, f.content, c.filter, ".yaml")
	}
	return console.UsageError(c.hint, "%s %s", place, c.problem)
}
