package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

const (
	keyForm    = `write one "flag-name: value" on each line`
	renderHint = "put the real value there: etcdops expands no templates and no variables"
)

// template matches the placeholders of Jinja, Go, ERB, Terraform, Kubernetes and the shell.
var template = regexp.MustCompile(`\{\{.*\}\}|\{%.*%\}|<%.*%>|[$%][{(]|\$[A-Z_]{2}`)

// cause is a mistake that people make in a config file. If there is a filter, it is a command that corrects the text.
// Otherwise, there is a hint.
type cause struct {
	pattern         *regexp.Regexp
	problem, filter string
	hint            prose.Text
}

var (
	noBreakSpace = cause{regexp.MustCompile(`^[^#]*\x{a0}`), "has a no-break space", `sed 's/\xc2\xa0/ /g'`, ""}
	invisible    = cause{regexp.MustCompile(`^[^#]*[\x00-\x08\x0b-\x1f\x7f-\x9f\p{Cf}\x{2000}-\x{200a}\x{202f}\x{3000}]`), "has an invisible character", "", "type that line again"}
	unrendered   = cause{regexp.MustCompile(`^[^#]*(` + template.String() + `)`), "has a template that wasn't rendered", "", renderHint}
	noSpace      = cause{regexp.MustCompile(`^ *([a-z][a-z-]*):([^\s/\d]|/[^/])`), "has no space after the colon", `sed -E 's/^( *[^ :#]+):([^ /]|\/[^/])/\1: \2/'`, ""}
	notUTF8      = cause{regexp.MustCompile(`^[^#]*\x{fffd}`), "isn't in UTF-8", "iconv -f WINDOWS-1252 -t UTF-8", ""}
)

// lineCauses are the reasons why a line isn't YAML, or has no known key.
var lineCauses = []cause{
	{regexp.MustCompile(`^ *\t`), "is indented with a tab, and YAML only allows spaces", "expand -i -t 2", ""},
	{regexp.MustCompile(`^\[(Unit|Service)\]`), "begins a systemd unit", "", "leave that file as it is, and use flags such as --endpoints, --cacert, --cert and --key"},
	noBreakSpace,
	invisible,
	{
		regexp.MustCompile(`^(export )?ETCD_\w+ *[=:]`), "sets an environment variable; a key is its flag's name, such as data-dir",
		`sed -E 's/^;/#/; /#.*ETCD_/b; s/^\W*(export )?ETCD_(\w+) *[=:] */\L\2: /; :a; s/^([a-z0-9-]+)_/\1-/; ta'`, "",
	},
	{regexp.MustCompile(`^--?[a-z]`), "has a flag; a key has no leading dashes", "", keyForm},
	{regexp.MustCompile(`^[a-z][\w-]* *=`), `has "=" instead of ": "`, `sed -E 's/^([^ :=#]+) *= */\1: /'`, ""},
	noSpace,
	unrendered,
}

// valueCauses are the reasons why a value is valid YAML, but not what its author meant.
var valueCauses = []cause{
	{template, unrendered.problem, "", renderHint},
	{regexp.MustCompile(`^\x{a0}|\x{a0}($|#)`), noBreakSpace.problem, noBreakSpace.filter, ""},
	{regexp.MustCompile(`^\p{Cf}|\p{Cf}$`), invisible.problem, "", invisible.hint},
	{regexp.MustCompile(`^[“‘„«].*[”’“»]$`), "has typographic quotes", `sed -E 's/“|”|„|‘|’|«|»/"/g'`, ""},
	notUTF8,
}

// failure returns the error for a cause at a place in the file.
func (r *fileReader) failure(c cause, place string) error {
	if c.filter != "" {
		c.hint = userfile.ConvertHint(r.path, r.content, c.filter, ".yaml")
	}
	return console.UsageError(c.hint, "%s %s", place, c.problem)
}

// explainLines returns the error for the first line from first to last that has one of the lineCauses, or else other.
func (r *fileReader) explainLines(first, last int, other error) error {
	causes, number := lineCauses, 0
	if strings.HasPrefix(r.text, "{\n") { // JSON may have tabs
		causes = causes[1:]
	}
	for line := range strings.SplitSeq(r.text, "\n") {
		if number++; number < first || number > last {
			continue
		}
		for _, c := range causes {
			if c.pattern.MatchString(line[:min(len(line), longestLine)]) {
				return r.failure(c, fmt.Sprintf("line %d of %s", number, r.path))
			}
		}
	}
	return other
}

// checkIndentedKeys returns an error for an indented line such as proxy:readonly, which YAML adds to the value above it.
func (r *fileReader) checkIndentedKeys() error {
	number := 0
	for line := range strings.Lines(r.text) {
		number++
		if key, _, _ := strings.Cut(strings.TrimLeft(line, " "), ":"); r.options[key].field != nil && line[0] == ' ' && noSpace.pattern.MatchString(line) {
			return r.failure(noSpace, fmt.Sprintf("line %d of %s", number, r.path))
		}
	}
	return nil
}

// These limit the search for a cause, so that it is quick in a file that is no config file at all.
const (
	longestLine = 500
	mostLines   = 2000
)

// flawOf returns why a proxy can't use the value of a key, or nil. items are the value itself, or those of its list.
func (r *fileReader) flawOf(o option, where string, items []*yaml.Node) error {
	isList := o.kind == kindList
	if len(items) > 1 && !isList {
		return console.UsageError("keep one of them", "%s is a list, but takes only one value", where)
	}
	for _, item := range items {
		text := item.Value
		switch {
		case isTemplate(item):
			return r.failure(unrendered, where)
		case item.Kind != yaml.ScalarNode && isList:
			return console.UsageError(prose.F("write a plain list, such as %s: [a, b]; a member is NAME=URL, not NAME: URL", o.name), "%s has a nested value on line %d", where, item.Line)
		case item.Kind != yaml.ScalarNode:
			return console.UsageError(prose.F("write %s: VALUE, and don't indent the next key", o.name), "%s has a nested value on line %d", where, item.Line)
		case !strings.HasPrefix(item.Tag, "!!"):
			return console.UsageError("put the real value there", "%s has the tag %s, which only another program can resolve", where, item.Tag)
		case o.name != "discovery-password" && o.name != "discovery-user":
			if isList {
				text = strings.TrimFunc(memberName.ReplaceAllString(text, ""), isSeparator)
			}
			if i := slices.IndexFunc(valueCauses, func(c cause) bool { return c.pattern.MatchString(text) }); i >= 0 {
				return r.failure(valueCauses[i], where)
			}
		}
	}
	return nil
}

// memberName matches the names in --initial-cluster. They may contain anything, and a proxy doesn't use them.
var memberName = regexp.MustCompile(`[^,=/]*[^,=/%]=`)

// isTemplate reports whether a node is {{ name }}, which YAML reads as a section whose key is a section.
func isTemplate(node *yaml.Node) bool {
	return node.Kind == yaml.MappingNode && len(node.Content) > 0 && node.Content[0].Kind == yaml.MappingNode
}

// checkValue returns the flaw of a value. But a path that exists is meant as it is written, and so is the name of a
// proxy that has already run: it has its data there.
func (c *Config) checkValue(o *option, given Value) error {
	if given.replaces != "" {
		c.Notes.Add(given.replaces, "a later key has another value for "+o.name, "remove one of them")
	}
	if isPath(o.name) && isFileContent(given.Text) {
		return console.UsageError("save it in a file, and use that file's path", "%s isn't a path, but the content of a file", given.Where)
	}
	if given.flaw == nil || isPath(o.name) && datadir.Exists(given.Text) || o.name == "name" && hasState(c.values.DataDir()) {
		return nil
	}
	return given.flaw
}

// unknown returns the error for a key on a line.
func (r *fileReader) unknown(key string, line int) error {
	if key == "apiVersion" || key == "kind" {
		return console.UsageError(prose.F("leave it as it is; for a proxy's settings, run: `etcdops proxy discover --config-file %s`", console.Quote(r.path)),
			"%s is a manifest for Kubernetes, not a proxy's config file", r.path)
	}
	var names []string
	for name, o := range r.options {
		if o.field != nil && name != FileFlag {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	hint := prose.Text("remove this key; valid keys are flag names without the leading dashes: see `etcdops proxy start --help-all`")
	plain := fmt.Sprintf("%.80s", strings.ReplaceAll(strings.ToLower(key[strings.LastIndex(key, ".")+1:]), "_", "-"))
	if _, isFlag := r.options[plain]; isFlag && plain != key && plain != FileFlag {
		hint = prose.F("did you mean %s?", plain)
	} else if near := cmdline.Nearest(plain, names); near != "" {
		hint = prose.F("did you mean %s?", near)
	}
	return r.explainLines(line, line, console.UsageError(hint, "%.80s in %s: unknown key", key, r.path))
}
