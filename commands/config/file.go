package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"go.yaml.in/yaml/v3"

	"etcdops/commands/compat"
	"etcdops/commands/console"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// ErrFurtherDocuments is wrapped by the error of ReadEtcd if etcd's config file has settings that etcd doesn't read.
var ErrFurtherDocuments = errors.New("etcd reads only the first document of a file")

// parseFile returns the settings in a config file, given the results of reading it. It stops at the first error. If
// isMember is set, it reads the file as etcd does: it ignores unknown keys, and also returns the values after an error.
func parseFile(file Value, content []byte, readErr error, isMember bool) (Values, error) {
	if unusable, ok := errors.AsType[*userfile.ContentError](readErr); ok {
		return Values{}, console.UsageError(unusable.Hint, "%s: %w", file.Where, readErr)
	} else if readErr != nil {
		return Values{}, console.MayResolve(console.UsageError("use a YAML file that this user can read, with etcd's flag names as keys", "%s: %w", file.Where, readErr))
	}
	r := &fileReader{path: file.Text, content: content, text: yamlText(content), isMember: isMember, options: map[string]option{}}
	for _, o := range new(Config).options() {
		r.options[o.name] = o
	}
	if countMarks(r.text) > mostValues {
		return Values{}, r.tooLarge()
	}
	all, decoder := Values{}, yaml.NewDecoder(strings.NewReader(r.text))
	for isFirst := true; ; isFirst = false {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return all, cmp.Or(r.firstErr, r.checkIndentedKeys())
		case err != nil:
			return all, r.explainLines(1, mostLines, console.UsageError(keyForm, "%s: %s: %v", file.Where, r.path, err))
		}
		root := document.Content[0]
		if root.Kind != yaml.MappingNode && root.Tag != nullTag {
			return all, r.explainLines(root.Line, root.Line+mostLines, console.UsageError(keyForm, "%s has no keys on line %d", r.path, root.Line))
		}
		r.values, r.keys = Values{}, map[string]string{}
		if err := cmp.Or(r.read("", root.Line, root), r.addDocument(all, isFirst, root.Line)); err != nil {
			return all, cmp.Or(r.firstErr, err)
		}
	}
}

// oddIndent matches tabs and no-break spaces in lines without a key, which YAML refuses even there.
var oddIndent = regexp.MustCompile(`(?m)^ *[\t\x{a0}][ \t\x{a0}]*(#|$)`)

// yamlText returns the text of a config file. Its comments may be in any encoding.
func yamlText(content []byte) string {
	return oddIndent.ReplaceAllString(strings.ToValidUTF8(userfile.Text(content), "\ufffd"), "$1")
}

const nullTag, mergeTag = "!!null", "!!merge"

// fileReader reads the documents of a config file.
type fileReader struct {
	path     string
	content  []byte
	text     string // from yamlText
	isMember bool
	options  map[string]option

	values   Values            // of the current document
	keys     map[string]string // the key from which each of these values comes
	size     int               // see count
	firstErr error             // after which reading went on, because isMember is set
}

// addDocument adds the values of the document on a line to those of the earlier ones.
func (r *fileReader) addDocument(all Values, isFirst bool, line int) error {
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		given := r.values[name]
		switch earlier, isSet := all[name]; {
		case isSet && given.flaw == nil && (given.Text == "" || r.isSame(name, given.Text, earlier.Text)):
		case r.isMember && !isFirst:
			return console.UsageError("remove the --- above it", "%s is in the document on line %d: %w", given.Where, line, ErrFurtherDocuments)
		case earlier.Text == "" && earlier.flaw == nil:
			all[name] = given
		case !r.isIgnored(name):
			return cmp.Or(earlier.flaw, given.flaw, console.UsageError("remove one of them", "%s is set again, with another value, in the document on line %d", given.Where, line))
		}
	}
	return nil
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

// Aliases can repeat a part of a file without end, so the values have a limit of their own.
const (
	mostValues = 10_000 // in a file, and in one list
	valueSize  = 200    // in addition to the length of its key and its text
)

// count returns the node for which an alias stands, or an error if too much has been read.
func (r *fileReader) count(key string, node *yaml.Node) (*yaml.Node, error) {
	node = cmp.Or(node.Alias, node)
	if r.size += valueSize + len(key) + len(node.Value); r.size > mostValues*valueSize+int(userfile.TextLimit) {
		return nil, r.tooLarge()
	}
	return node, nil
}

// countMarks estimates the number of values without parsing a text, which takes 200 bytes of memory for each.
func countMarks(text string) (count int) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			for _, mark := range []string{",", "[", "{", ": ", ":\n", "- ", "-\n", "?", "\t"} {
				count += strings.Count(line, mark)
			}
		}
	}
	return count
}

func (r *fileReader) tooLarge() error {
	return console.UsageError("check that this is the right file, and that no alias contains itself",
		"%s is too large: the limit is %s values, including those that aliases repeat", r.path, humanize.Comma(mostValues))
}

// read reads the value of a key on a line, or the keys below it.
func (r *fileReader) read(key string, line int, node *yaml.Node) error {
	node, err := r.count(key, node)
	if err != nil {
		return err
	}
	o, isFlag := r.options[flagName(key)]
	isSetting := isFlag && !r.isIgnored(o.name) || key == allowedCN
	items := []*yaml.Node{node}
	switch {
	case node.Tag == nullTag && strings.ContainsAny(key, ":=") && !r.isBelowIgnored(key): // as in {proxy:readonly}
		return r.refuse(console.UsageError(`write "flag-name: value", with a space after the colon`, "%.80s in %s: unknown key", key, r.path))
	case node.Tag == nullTag, node.Kind == yaml.MappingNode && len(node.Content) == 0:
		return nil // a key without a value isn't set
	case node.Kind == yaml.MappingNode && !isSetting:
		return r.readSection(key, node)
	case node.Kind == yaml.SequenceNode:
		items = nil
		for _, item := range node.Content {
			if item, err = r.count(key, item); err != nil {
				return err
			}
			if item.Kind == yaml.MappingNode && isFlag && !isSetting { // it may have a key that was indented by mistake
				if err := r.readSection(key, item); err != nil {
					return err
				}
			}
			if item.Tag != nullTag {
				items = append(items, item)
			}
		}
	}
	return r.refuse(r.store(key, line, items))
}

// refuse returns an error that ends the reading. For a member, it only keeps the error.
func (r *fileReader) refuse(err error) error {
	if !r.isMember {
		return err
	}
	r.firstErr = cmp.Or(r.firstErr, err)
	return nil
}

// readSection reads the keys below a key, which is "" for a document.
func (r *fileReader) readSection(key string, section *yaml.Node) error {
	prefix := strings.TrimPrefix(key+".", ".")
	seen := map[string]*yaml.Node{}
	pairs := slices.Collect(slices.Chunk(section.Content, 2))
	if !r.isMember { // YAML lets a section's own keys win, wherever "<<" is; etcd takes the last
		slices.SortStableFunc(pairs, func(a, b []*yaml.Node) int { return cmp.Compare(mergesFirst(a[0]), mergesFirst(b[0])) })
	}
	for _, pair := range pairs {
		name, value := cmp.Or(pair[0].Alias, pair[0]), pair[1]
		var err error
		switch earlier := seen[name.Value]; {
		case name.Tag == mergeTag:
			err = r.merge(key, value)
		case name.Kind != yaml.ScalarNode && !r.isBelowIgnored(prefix):
			err = r.refuse(r.explainLines(name.Line, name.Line, console.UsageError(keyForm, "line %d of %s has a nested key", name.Line, r.path)))
		case earlier != nil && !r.isMember && (earlier.Value != value.Value || len(earlier.Content)+len(value.Content) > 0):
			err = console.UsageError("remove one of them", "%s in %s is set twice, the second time on line %d", prefix+name.Value, r.path, pair[0].Line)
		default:
			seen[name.Value] = value
			err = r.read(prefix+name.Value, pair[0].Line, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func mergesFirst(key *yaml.Node) int {
	if key.Tag == mergeTag {
		return 0
	}
	return 1
}

// merge reads the sections in "<<: *a" or "<<: [*a, *b]". The first section of a list wins.
func (r *fileReader) merge(key string, node *yaml.Node) error {
	if node.Kind != yaml.SequenceNode {
		return r.read(key, node.Line, node)
	}
	for _, section := range slices.Backward(node.Content) {
		if err := r.read(key, node.Line, section); err != nil {
			return err
		}
	}
	return nil
}

// store stores the value of a key. It uses the text of each item, because YAML interprets "on" as true and 0123 as 83.
func (r *fileReader) store(key string, line int, items []*yaml.Node) error {
	var texts []string
	for _, item := range items {
		texts = append(texts, item.Value)
	}
	text, name := strings.Join(texts, ","), flagName(key)
	isNested := name != key
	o, isFlag := r.options[name]
	_, isFormer := compat.Find(formerCommand, key, compat.Setting, compat.Key)
	switch section, below, _ := strings.Cut(key, "."); {
	case isNested && name == "":
		return nil
	case key == allowedCN:
		if text != "" || slices.ContainsFunc(items, func(item *yaml.Node) bool { return item.Kind != yaml.ScalarNode }) {
			r.values[allowedCN] = FileValue(r.path, key, text)
		}
		return nil
	case r.isMember && !isNested && slices.Contains(slices.Collect(maps.Values(fileKeys)), name) && strings.HasPrefix(name, "discovery-"):
		return console.UsageError("write discovery-config: {token: TOKEN, client: {endpoints: [http://host:2379]}}", "%s in %s: etcd reads this key only in the section discovery-config", key, r.path)
	case !isFlag && r.options[flagName(below)].field != nil && (isFormer || r.isIgnored(section)):
		return console.UsageError(prose.F("remove the spaces before %s", below), "%s in %s is indented, so it is a part of %s", below, r.path, section)
	case !isFlag && isFormer:
		r.values[key] = FileValue(r.path, key, cmp.Or(yamlBools[strings.ToLower(text)], text))
		return nil
	case !isFlag && r.isBelowIgnored(key): // a value such as {"maxsize": 100} without quotes
		return nil
	case !isFlag || name == FileFlag:
		if r.isMember && (r.firstErr != nil || !strings.HasPrefix(key, "discovery-config.")) {
			return nil
		}
		return r.unknown(key, line)
	}
	given := FileValue(r.path, name, o.flagText(text, isNested))
	given.flaw = r.flawOf(o, given.Where, items)
	if earlier := r.values[name]; earlier.Text != "" && !r.isSame(name, earlier.Text, given.Text) && r.keys[name] != key {
		given.replaces = r.keys[name] + " in " + r.path
	}
	r.values[name], r.keys[name] = given, key
	return nil
}

// flagName returns the name of the flag for a key, or "" if the key has no effect.
func flagName(key string) string {
	// In etcd's sample files up to 3.3, the keys in this section have a prefix: peer-cert-file
	// instead of cert-file.
	if name, isNested := fileKeys[strings.Replace(key, "peer-transport-security.peer-", "peer-transport-security.", 1)]; isNested {
		return name
	}
	return key
}

// isIgnored reports whether a name is that of a flag that only a member uses.
func (r *fileReader) isIgnored(name string) bool {
	o, isFlag := r.options[name]
	return isFlag && o.field == nil && otherNames[name] == ""
}

// isBelowIgnored reports whether a key is a part of the value of a flag that only a member uses.
func (r *fileReader) isBelowIgnored(key string) bool {
	for i, char := range key {
		if char == '.' && i < longestLine && r.isIgnored(flagName(key[:i])) {
			return true
		}
	}
	return false
}

// SetFileKey returns the content of an etcd config file with a new value for a key.
func SetFileKey(path, key, value string) ([]byte, error) {
	content, err := userfile.ReadStored(path, userfile.TextLimit)
	var document yaml.Node // preserves the format of the other values
	if err = errors.Join(err, yaml.Unmarshal([]byte(yamlText(content)), &document)); err != nil {
		return nil, err
	}
	if len(document.Content) == 0 || document.Content[0].Tag == nullTag {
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
