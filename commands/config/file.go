package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// maxValues is the limit for the items of a list.
const maxValues = yamlfile.MaxValues

// ErrFurtherDocuments is wrapped by the error of ReadEtcd if etcd's config file has settings that etcd doesn't read.
var ErrFurtherDocuments = errors.New("etcd reads only the first document of a file")

// parseFile returns the settings that a proxy or a member takes from a config file, given the results of reading it.
func parseFile(file Value, content []byte, readErr error, isMember bool) (Values, error) {
	if unusable, ok := errors.AsType[*prose.Problem](readErr); ok {
		return Values{}, console.UsageError(unusable.Hint, "%s: %w", file.Where, readErr)
	} else if readErr != nil {
		return Values{}, console.MarkRetryable(console.UsageError("use a YAML file that this user can read, with etcd's flag names as keys", "%s: %w", file.Where, readErr))
	}

	r := newFileReader(yamlfile.Parse(file.Text, content))
	if isMember {
		return r.memberValues()
	}
	return r.proxyValues()
}

// fileReader finds the settings in a config file.
type fileReader struct {
	*yamlfile.File
	options map[string]option
}

func newFileReader(file *yamlfile.File) *fileReader {
	r := &fileReader{File: file, options: map[string]option{}}
	for _, o := range new(Config).options() {
		r.options[o.name] = o
	}
	return r
}

// proxyValues applies a proxy's rules: all documents count, and every key must be known and have one value.
func (r *fileReader) proxyValues() (Values, error) {
	all := Values{}
	for _, document := range r.Documents {
		values, err := r.proxyDocument(r.flatten(document))
		if err != nil {
			return nil, err
		}
		for _, name := range r.changes(all, values) {
			switch earlier, given := all[name], values[name]; {
			case earlier.Text == "" && earlier.flaw == nil:
				all[name] = given
			case !r.isIgnored(name):
				return nil, cmp.Or(earlier.withLine(earlier.flaw), given.withLine(given.flaw),
					r.ErrorAt(given.line, "remove one of them", "%s is set again, with another value", given.Where))
			}
		}
	}
	return all, r.syntaxError()
}

func (r *fileReader) proxyDocument(entries []entry) (Values, error) {
	slices.SortStableFunc(entries, func(a, b entry) int { return slices.Compare(a.priority, b.priority) })
	values, keys := Values{}, map[string]string{}
	for _, e := range entries {
		if err := r.checkForm(e); err != nil {
			return nil, err
		}
		if !r.isKnown(e.key) {
			return nil, r.unknown(e.key, e.line)
		}

		name, given := r.setting(e)
		if name == "" {
			continue
		}
		if earlier := values[name]; earlier.Text != "" && !r.isSame(name, earlier.Text, given.Text) && keys[name] != e.key {
			given.replaces = keys[name] + " in " + r.Path
		}
		values[name], keys[name] = given, e.key
	}
	return values, nil
}

// memberValues applies etcd's rules: only the first document counts, unknown keys are ignored, and a later key
// replaces an earlier one. With an error, it also returns the values that it could read.
func (r *fileReader) memberValues() (Values, error) {
	first := Values{}
	for i, document := range r.Documents {
		values, err := r.memberDocument(r.flatten(document))
		if i == 0 {
			first = values
		}
		if err != nil {
			return first, err
		}
		if lost := r.changes(first, values); i > 0 && len(lost) > 0 {
			return first, r.ErrorAt(values[lost[0]].line, "remove the --- above it", "%s: %w", values[lost[0]].Where, ErrFurtherDocuments)
		}
	}
	return first, r.syntaxError()
}

func (r *fileReader) memberDocument(entries []entry) (values Values, err error) {
	values = Values{}
	for _, e := range entries {
		isMisplaced := strings.HasPrefix(e.key, "discovery-") && slices.Contains(slices.Collect(maps.Values(fileKeys)), e.key)
		if name, given := r.setting(e); name != "" && !isMisplaced {
			values[name] = given
		}
		switch {
		case err != nil, e.mistake == repeatedKey:
			// Only the first error is returned, and etcd accepts a repeated key.
		case isMisplaced:
			err = r.ErrorAt(e.line, "write discovery-config: {token: TOKEN, client: {endpoints: [http://host:2379]}}",
				"%s in %s: etcd reads this key only in the section discovery-config", e.key, r.Path)
		case e.mistake == noMistake && strings.HasPrefix(e.key, "discovery-config.") && !r.isKnown(e.key):
			err = r.unknown(e.key, e.line)
		default:
			err = r.checkForm(e)
		}
	}
	return values, err
}

// checkForm returns an error for an entry that isn't written as a key and its value.
func (r *fileReader) checkForm(e entry) error {
	switch e.mistake {
	case noKeys:
		return r.ErrorAt(e.line, yamlfile.KeyForm, "%s has no keys", r.Path)
	case nestedKey:
		return r.ErrorAt(e.line, yamlfile.KeyForm, "%s has a nested key", r.Path)
	case joinedKey:
		return r.ErrorAt(e.line, yamlfile.KeyForm, `%s has a key without ": "`, r.Path)
	case repeatedKey:
		return r.ErrorAt(e.line, "remove one of them", "%s in %s is set twice", e.key, r.Path)
	}

	section, below, _ := strings.Cut(e.key, ".")
	if flagName(e.key) == e.key && r.isUsed(flagName(below)) && r.isIgnored(section) {
		return r.ErrorAt(e.line, prose.F("remove the spaces before %s", below), "%s in %s is indented, so it is a part of %s", below, r.Path, section)
	}
	return nil
}

func (r *fileReader) syntaxError() error { return cmp.Or(r.Err, r.CheckIndentedKeys(r.isUsed)) }

// isUsed reports whether a name is that of a flag that a proxy uses.
func (r *fileReader) isUsed(name string) bool { return r.options[name].field != nil }

// isKnown reports whether a config file may have a key.
func (r *fileReader) isKnown(key string) bool {
	_, isFlag := r.options[key]
	isSetting := (isFlag && key != FileFlag) || flagName(key) != key || key == allowedCN
	return isSetting || r.isBelowIgnored(key)
}

// setting returns what an entry sets. The name is "" if it has no effect.
func (r *fileReader) setting(e entry) (name string, _ Value) {
	var texts []string
	for _, item := range e.items {
		texts = append(texts, item.Value)
	}
	text, name := strings.Join(texts, ","), flagName(e.key)
	switch o, isFlag := r.options[name]; {
	case e.mistake != noMistake, name == "", name == FileFlag:
		// A malformed entry and a key without effect set nothing, and a config file can't name another one.
	case name == allowedCN:
		if text != "" || slices.ContainsFunc(e.items, func(item *yaml.Node) bool { return item.Kind != yaml.ScalarNode }) {
			return name, FileValue(r.Path, name, text)
		}
	case isFlag:
		given := FileValue(r.Path, name, o.flagText(text, name != e.key))
		given.file, given.line = r.File.File, e.line
		if len(e.items) > 1 && o.kind != kindList {
			given.flaw = console.UsageError("keep one of them", "%s is a list, but takes only one value", given.Where)
		}
		for _, item := range e.items {
			if flaw := flawOf(o, given.Where, item); flaw != nil && given.flaw == nil {
				given.flaw, given.line = flaw, r.LineOf(item)
			}
		}
		return name, given
	}
	return "", Value{}
}

// changes returns the sorted names of the settings that a later document adds or changes.
func (r *fileReader) changes(earlier, later Values) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(later)), func(name string) bool {
		old, isSet := earlier[name]
		given := later[name]
		return isSet && given.flaw == nil && (given.Text == "" || r.isSame(name, given.Text, old.Text))
	})
}

// isSame reports whether two texts mean the same for a setting, such as 1000 and 1s.
func (r *fileReader) isSame(name, a, b string) bool {
	o := r.options[name]
	meaning := func(text string) any {
		if o.field == nil || o.set(text) != nil {
			return text
		}
		return reflect.ValueOf(o.field).Elem().Interface()
	}
	return a == b || reflect.DeepEqual(meaning(a), meaning(b))
}

// SetFileKey returns the content of an etcd config file with a new value for a key.
func SetFileKey(path, key, value string) ([]byte, error) {
	content, err := userfile.ReadStored(path, userfile.TextLimit)
	var document yaml.Node // preserves the format of the other values
	if err = errors.Join(err, yaml.Unmarshal([]byte(yamlfile.ForParser(userfile.Decode(path, content))), &document)); err != nil {
		return nil, err
	}

	if len(document.Content) == 0 || yamlfile.IsNull(document.Content[0]) {
		return fmt.Appendf(nil, "%s: %s\n", key, value), nil
	}

	keys := document.Content[0]
	for i := 0; i < len(keys.Content); i += 2 {
		if keys.Content[i].Value == key {
			keys.Content = slices.Delete(keys.Content, i, i+2)
		}
	}
	keys.Content = append(keys.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &yaml.Node{Kind: yaml.ScalarNode, Value: value})
	return yaml.Marshal(&document)
}
