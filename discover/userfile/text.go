package userfile

import (
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// File is a text file.
type File struct {
	Path string
	Text string // the content in UTF-8, with line feeds
}

const byteOrderMark = "\ufeff"

// lineEnds makes line feeds of all line ends. Files that were joined with cat have a byte order mark in the middle.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n", byteOrderMark, "")

// Decode returns the text of a file in UTF-8, or in UTF-16 with a byte order mark. It keeps what it can't decode,
// because a comment may be in any encoding. So the caller must check each value with [Undecoded].
func Decode(path string, content []byte) File {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // these decoders never fail
	return File{path, lineEnds.Replace(string(text))}
}

// Undecoded matches what isn't text: invalid UTF-8, the decoder's replacement for invalid UTF-16, the zero bytes of
// other wide encodings, and the Ctrl-Z with which DOS ends a file.
var Undecoded = regexp.MustCompile(`[\x{fffd}\x00\x1a]`)

// These are the problem and the hint for a value that Undecoded matches.
const (
	NotText     = "has a byte that isn't text in UTF-8"
	NotTextHint = "save the file as UTF-8, and check that line"
)
