package console

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// statusLine is the last line of a terminal, which Await and Progress redraw. Copies of a Console share it.
type statusLine struct {
	terminal io.Writer   // Stderr, before Wait or Watch has replaced that with a buffer
	isTaken  atomic.Bool // an Await or a Progress is using it
	isDrawn  atomic.Bool // Await has left its text there
}

// Await says on a terminal what the command is waiting for, from one second on and until end is called. It does nothing
// while a Progress or another Await has the line. Meanwhile, only Sayf and Notef may print.
func (c *Console) Await(text string) (end func()) {
	if c == nil || c.line == nil || c.Getenv("TERM") == "dumb" || c.line.isTaken.Swap(true) {
		return func() {}
	}

	line, began, stop := c.line, time.Now(), make(chan struct{})
	go func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Second):
			}
			line.isDrawn.Store(true)
			fmt.Fprintf(line.terminal, "\r\033[K%.*s", c.StderrWidth-1, Textf("%s: %s", text, Duration(time.Since(began))))
		}
	}()

	return func() {
		stop <- struct{}{}
		line.erase()
		line.setTaken(false)
	}
}

// erase removes the text of Await until its next second. l may be nil.
func (l *statusLine) erase() {
	if l != nil && l.isDrawn.Swap(false) {
		fmt.Fprint(l.terminal, "\r\033[K")
	}
}

// setTaken sets isTaken. l may be nil.
func (l *statusLine) setTaken(isTaken bool) {
	if l != nil {
		l.isTaken.Store(isTaken)
	}
}
