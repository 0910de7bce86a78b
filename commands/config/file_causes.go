package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/commands/yamlfile"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
)

// flawOf returns why a proxy can't use a value, or an item of a list, or nil.
func flawOf(o option, where string, item *yaml.Node) error {
	isList, text := o.kind == kindList, item.Value
	switch {
	case yamlfile.IsTemplate(item):
		return unrendered(where)
	case item.Kind != yaml.ScalarNode && isList:
		return console.UsageError(prose.F("write a plain list, such as %s: [a, b]; a member is NAME=URL, not NAME: URL", o.name), "%s has a nested value", where)
	case item.Kind != yaml.ScalarNode:
		return console.UsageError(prose.F("write %s: VALUE, and don't indent the next key", o.name), "%s has a nested value", where)
	case !strings.HasPrefix(item.Tag, "!!"):
		return console.UsageError(`put the real value there, in quotes if it begins with "!"`, "%s has a tag, which only another program can resolve", where)
	case isLogin(o.name):
		return nil
	case isList:
		text = strings.TrimSpace(memberName.ReplaceAllString(text, ""))
	}
	return cmp.Or(placeholderIn(&o, where, item.Value), yamlfile.CheckValue(where, text), o.checkList(Value{Text: item.Value, Where: where}))
}

// memberName matches the names in --initial-cluster. They may contain anything, and a proxy doesn't use them.
var memberName = regexp.MustCompile(`[^,=/]*[^,=/%]=`)

// isLogin reports whether a setting may consist of a password, and so of any characters.
func isLogin(name string) bool { return name == "discovery-password" || name == "discovery-user" }

// checkValue returns the flaw of a value. But a path that exists is meant as it is written, and so is the name of a
// proxy that has already run, because the name may determine its data directory.
func (c *Config) checkValue(o *option, given Value) error {
	if given.replaces != "" {
		c.Notes.Add(given.replaces, "a later key has another value for "+o.name, "remove one of them")
	}
	if isPath(o.name) && isFileContent(given.Text) {
		return given.withLine(console.UsageError("save it in a file, and use that file's path", "%s isn't a path, but the content of a file", given.Where))
	}

	flaw := cmp.Or(given.flaw, c.values.placeholderOf(o), o.checkList(given))
	if flaw == nil {
		return nil
	}
	if (isPath(o.name) && datadir.Exists(given.Text)) || (o.name == "name" && hasState(c.values.DataDir())) {
		return nil
	}
	return given.withLine(flaw)
}

// ErrMisspeltKey is wrapped by the error for an unknown key if its hint has the right spelling.
var ErrMisspeltKey = errors.New("misspelt key")

// unknown returns the error for a key on a line.
func (r *fileReader) unknown(key string, line int) error {
	if key == "apiVersion" || key == "kind" {
		return console.UsageError(prose.F("leave it as it is; for a proxy's settings, run: `etcdops proxy discover --config-file %s`", console.Quote(r.Path)),
			"%s is a manifest for Kubernetes, not a proxy's config file", r.Path)
	}

	const unknownKey = "%.80s in %s: unknown key"
	if meant := r.meantKey(key); meant != "" {
		return prose.AlsoWrap(r.ErrorAt(line, prose.F("did you mean %s?", meant), unknownKey, key, r.Path), ErrMisspeltKey)
	}
	return r.ErrorAt(line, "remove this key; valid keys are flag names without the leading dashes: see `etcdops proxy start --help-all`", unknownKey, key, r.Path)
}

// meantKey returns the key of the proxy or of etcd that an unknown one resembles, or "".
func (r *fileReader) meantKey(key string) string {
	plain := fmt.Sprintf("%.80s", strings.ReplaceAll(strings.ToLower(key), "_", "-"))
	section, name := cutSection(plain)

	// In one of etcd's sections, either part may be misspelt. They are compared apart, because long texts may differ more.
	names := map[string][]string{}
	for _, nested := range slices.Sorted(maps.Keys(fileKeys)) {
		in, below := cutSection(nested)
		names[in] = append(names[in], below)
	}
	if section = flagspec.Nearest(section, slices.Sorted(maps.Keys(names))); section != "" {
		if near := flagspec.Nearest(name, names[section]); near != "" {
			return section + "." + near
		}
	}

	flags := slices.DeleteFunc(slices.Sorted(maps.Keys(r.options)), func(flag string) bool { return flag == FileFlag })
	return flagspec.Nearest(strings.TrimPrefix(name, "etcd-"), flags) // the prefix is that of a variable
}

// cutSection splits a key at its last dot. The section is "" for a key that isn't nested.
func cutSection(key string) (section, name string) {
	dot := strings.LastIndex(key, ".")
	return key[:max(dot, 0)], key[dot+1:]
}

// withLine adds the value's line in its file to a usage error, which may be nil.
func (v Value) withLine(err error) error {
	if err == nil {
		return nil
	}
	if v.name != "" {
		v.line = v.file.FindSetting(v.name, v.Text)
	}
	return console.UsageError(console.Hint(err), "%w%s", err, v.file.Cite(v.line))
}
