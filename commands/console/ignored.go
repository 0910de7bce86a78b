package console

import (
	"slices"

	"etcdops/discover/prose"
)

// Note reports that a flag or a setting has no effect.
type Note struct {
	Where  string // the flags, variables or keys
	Reason string
	Hint   prose.Text
}

// Text returns the note as one line for standard error.
func (n Note) Text() prose.Text {
	if n.Hint == "" {
		return prose.F("note: %s ignored: %s", n.Where, n.Reason)
	}
	return prose.F("note: %s ignored: %s; %s", n.Where, n.Reason, n.Hint)
}

// Notes is a list in which names with the same reason share one note.
type Notes []Note

// Add adds a note.
func (n *Notes) Add(where, reason string, hint prose.Text) {
	i := slices.IndexFunc(*n, func(note Note) bool { return note.Reason == reason })
	if i < 0 {
		*n = append(*n, Note{where, reason, hint})
		return
	}
	(*n)[i].Where += ", " + where
}

// SayNotes prints one line for each note.
func (c *Console) SayNotes(notes Notes) {
	for _, note := range notes {
		c.Sayf("%s", note.Text())
	}
}
