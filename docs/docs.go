// Package docs contains the pages that are part of the binary, for "etcdops help TOPIC".
package docs

import _ "embed" // for go:embed

// Trouble is the text of trouble.md.
//
//go:embed trouble.md
var Trouble string
