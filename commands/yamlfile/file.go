// Package yamlfile reads the YAML files that people write: a proxy's config file, etcd's, and manifests for
// Kubernetes. All have the same encodings, limits and errors. Start with [Parse].
//
// It returns nodes rather than structs, because YAML interprets "on" as true and 0123 as 83, and because the
// library's decoder needs gigabytes to report a key that is repeated a few thousand times.
package yamlfile

import (
	"cmp"
	"errors"
	"io"
	"regexp"
	"strings"

	"github.com/dustin/go-humanize"
	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/discover/userfile"
)

// File is a parsed file.
type File struct {
	userfile.File

	// Documents has the root of each document before Err. They contain no aliases, and are within the limits.
	Documents []*yaml.Node
	// Err is the usage error that has ended the reading, or nil.
	Err error
	// IsManifest is set if the file has objects of Kubernetes, even if they can't be read.
	IsManifest bool

	size int // the size of the values read so far, which maxSize limits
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
	f := &File{File: userfile.Decode(path, content)}
	f.Err = f.readDocuments()
	f.IsManifest = len(Objects(f.Documents...)) > 0 || (f.Err != nil && manifestLine.MatchString(f.Text))
	return f
}

// idleTabs matches the tabs in an empty line or before a comment, which editors leave behind.
var idleTabs = regexp.MustCompile(`(?m)^( *)\t[ \t]*(#|$)`)

// ForParser returns a file's text for the library, which refuses invalid UTF-8 and tabs even where they mean nothing.
func ForParser(file userfile.File) string {
	return idleTabs.ReplaceAllString(strings.ToValidUTF8(file.Text, "\ufffd"), "$1$2")
}

func (f *File) readDocuments() error {
	documents, syntaxErr := decode(ForParser(f.File))
	for _, document := range documents {
		if err := f.resolveAliases(document, 0); err != nil {
			return err
		}
		f.Documents = append(f.Documents, document.Content[0])
	}
	if syntaxErr != nil {
		return f.syntaxError()
	}
	return nil
}

// decode returns the documents in a text, up to the first one that isn't YAML.
func decode(text string) (documents []*yaml.Node, _ error) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for len(documents) <= maxSize/valueSize { // more are too large anyway
		document := new(yaml.Node)
		switch err := decoder.Decode(document); {
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return documents, err
		}
		documents = append(documents, document)
	}
	return documents, nil
}

// resolveAliases replaces the aliases below a node, and counts each value as often as a reader will meet it. It also
// refuses a key or a value that isn't text.
// keysAbove is the length of the keys that lead to the node.
func (f *File) resolveAliases(node *yaml.Node, keysAbove int) error {
	keys := keysAbove
	for i, child := range node.Content {
		child = cmp.Or(child.Alias, child)
		node.Content[i] = child
		if userfile.Undecoded.MatchString(child.Value) {
			line := cmp.Or(f.Find(userfile.Undecoded, child.Line), child.Line) // a value may have several lines
			return f.ErrorAt(line, userfile.NotTextHint, "%s %s", f.Path, userfile.NotText)
		}
		if node.Kind == yaml.MappingNode && i%2 == 0 && child.Kind == yaml.ScalarNode {
			keys = keysAbove + len(child.Value) + 1
			continue
		}
		f.size += valueSize + keys + len(child.Value)
		if f.size > maxSize {
			return console.UsageError("check that this is the right file, and that no alias contains itself",
				"%s is too large: the limit is %s values, including those that aliases repeat", f.Path, humanize.Comma(MaxValues))
		}
		if err := f.resolveAliases(child, keys); err != nil {
			return err
		}
	}
	return nil
}
