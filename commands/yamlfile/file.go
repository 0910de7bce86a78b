// Package yamlfile reads the YAML files that people write: a proxy's config file, etcd's, and manifests for
// Kubernetes. All have the same encodings, limits and causes of errors. Start with [Parse].
//
// It returns nodes rather than structs, because YAML interprets "on" as true and 0123 as 83, and because the
// library's decoder needs gigabytes to report a key that is repeated a few thousand times.
package yamlfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/discover/userfile"
)

// File is a parsed file.
type File struct {
	Path string
	Text string // the content in UTF-8, with line feeds

	// Documents has the root of each document before Err. They contain no aliases, and are within the limits.
	Documents []*yaml.Node
	// Err is the usage error that has ended the reading, or nil.
	Err error
	// IsManifest is set if the file has objects of Kubernetes, even if they can't be read.
	IsManifest bool

	content []byte
	size    int // the size of the values read so far, which maxSize limits
}

// Aliases can repeat a part of a file without end, so the values have a limit of their own.
const (
	MaxValues = 10_000
	valueSize = 200 // what a value counts, in addition to the length of its text and of the keys above it
	maxSize   = MaxValues*valueSize + int(userfile.TextLimit)
)

// manifestLine shows that a text which can't be parsed was meant for Kubernetes.
var manifestLine = regexp.MustCompile(`(?m)^[^\w#\n]*(apiVersion|kind)["']? *:|"kind" *:`)

// Parse parses the content of the file at path.
func Parse(path string, content []byte) *File {
	f := &File{Path: path, Text: Text(content), content: content}
	err := f.readDocuments()
	f.IsManifest = len(Objects(f.Documents...)) > 0 || (err != nil && manifestLine.MatchString(f.Text))
	switch {
	case errors.Is(err, errTooLarge):
		f.Err = console.UsageError("check that this is the right file, and that no alias contains itself",
			"%s is too large: the limit is %s values, including those that aliases repeat", path, humanize.Comma(MaxValues))
	case err != nil && f.IsManifest:
		f.Err = cmp.Or(f.CauseFrom(1), console.UsageError("check the indentation, quotes and brackets there", "%s: %.200s", path, err))
	case err != nil:
		f.Err = cmp.Or(f.CauseFrom(1), console.UsageError(KeyForm, "%s: %.200s", path, err))
	}
	return f
}

// oddIndent matches tabs and no-break spaces in lines without a key, which YAML refuses even there.
var oddIndent = regexp.MustCompile(`(?m)^ *[\t\x{a0}][ \t\x{a0}]*(#|$)`)

// Text returns the text of a YAML file. Its comments may be in any encoding.
func Text(content []byte) string {
	return oddIndent.ReplaceAllString(strings.ToValidUTF8(userfile.Text(content), "\ufffd"), "$1")
}

var errTooLarge = errors.New("too many values")

func (f *File) readDocuments() error {
	if countMarks(f.Text) > MaxValues {
		return errTooLarge
	}

	decoder := yaml.NewDecoder(strings.NewReader(withYAMLEscapes(f.Text)))
	for {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		if err := f.resolveAliases(&document, 0); err != nil {
			return err
		}
		f.Documents = append(f.Documents, document.Content[0])
	}
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// withYAMLEscapes quotes the strings of a JSON text again, because the library knows neither \/ nor surrogate pairs.
func withYAMLEscapes(text string) string {
	if !json.Valid([]byte(text)) {
		return text
	}
	return jsonString.ReplaceAllStringFunc(text, func(quoted string) string {
		var plain string
		_ = json.Unmarshal([]byte(quoted), &plain) // json.Valid has checked the string
		return strconv.Quote(plain)
	})
}

// countMarks estimates the number of values in a text without parsing it. Parsing takes 200 bytes for each value.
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

// resolveAliases replaces the aliases below a node, and counts each value as often as a reader will meet it.
// keysAbove is the length of the keys that lead to the node.
func (f *File) resolveAliases(node *yaml.Node, keysAbove int) error {
	keys := keysAbove
	for i, child := range node.Content {
		child = cmp.Or(child.Alias, child)
		node.Content[i] = child
		if node.Kind == yaml.MappingNode && i%2 == 0 && child.Kind == yaml.ScalarNode {
			keys = keysAbove + len(child.Value) + 1
			continue
		}
		f.size += valueSize + keys + len(child.Value)
		if f.size > maxSize {
			return errTooLarge
		}
		if err := f.resolveAliases(child, keys); err != nil {
			return err
		}
	}
	return nil
}
