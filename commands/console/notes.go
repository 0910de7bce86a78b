package console

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// HoldNotes keeps back what is written to Stderr until ReleaseNotes, so that Report can put it into an error's JSON.
// It does nothing on a terminal, where a person follows the progress.
func (c *Console) HoldNotes() {
	if c.StderrWidth == 0 {
		c.held = &heldNotes{to: c.Stderr}
		c.Stderr, c.Err = c.held, newPalette(false)
	}
}

// ReleaseNotes prints what HoldNotes has kept back, and ends that. A command calls it before it asks a question,
// or begins to print without an end.
func (c *Console) ReleaseNotes() {
	if text := c.held.take(); text != "" {
		_, _ = io.WriteString(c.held, text)
	}
}

// heldNotes is Stderr after HoldNotes. Copies of a Console share it.
type heldNotes struct {
	mu      sync.Mutex
	to      io.Writer
	text    bytes.Buffer
	isTaken bool
}

func (h *heldNotes) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isTaken {
		return h.to.Write(p)
	}
	return h.text.Write(p)
}

// take removes and returns the text, and lets later writes pass. h may be nil.
func (h *heldNotes) take() string {
	if h == nil {
		return ""
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.text.Reset()
	h.isTaken = true
	return h.text.String()
}

// takeLines is like take, and returns the lines that aren't empty.
func (h *heldNotes) takeLines() []string {
	return strings.FieldsFunc(h.take(), func(r rune) bool { return r == '\n' })
}
