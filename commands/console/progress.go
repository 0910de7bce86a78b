package console

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
)

// Progress says what a command is waiting for. A terminal has one line that is redrawn, and a log gets each new text once.
type Progress struct {
	Console *Console
	text    string
	stop    chan struct{} // nil unless a line is being redrawn
}

// Show replaces the line. estimate is the time that the step may take, or 0.
func (p *Progress) Show(text string, estimate time.Duration) {
	if text == p.text {
		return
	}

	p.End()
	p.text = text
	if p.Console.StderrWidth == 0 {
		p.Console.Sayf("%s", text)
		return
	}

	began := time.Now()
	p.redraw(time.Second, func() Text {
		line := Textf("%s: %s", text, Duration(time.Since(began)))
		if time.Since(began) < estimate {
			line += Textf(" of about %s", Duration(estimate))
		}
		return line
	})
}

// ShowBar shows on a terminal how many of about total bytes have been written to the result.
func (p *Progress) ShowBar(text string, total int64) io.Writer {
	p.End()
	if p.Console.StderrWidth == 0 {
		return io.Discard
	}
	written, began := new(byteCounter), time.Now()
	p.redraw(200*time.Millisecond, func() Text { return bar(text, written.Load(), total, time.Since(began)) })
	return written
}

func bar(text string, done, total int64, elapsed time.Duration) Text {
	const cells = 20
	total = max(total, done, 1)
	filled := int(cells * done / total)
	line := Textf("%s [%s%s] %s of %s", text, strings.Repeat("#", filled), strings.Repeat(" ", cells-filled), humanize.Bytes(uint64(done)), humanize.Bytes(uint64(total)))
	if done > 0 {
		left := time.Duration(float64(elapsed) * float64(total-done) / float64(done))
		line += Textf(", %s left", left.Truncate(time.Second)+time.Second)
	}
	return line
}

type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// redraw prints a line again and again, until End.
func (p *Progress) redraw(interval time.Duration, line func() Text) {
	stop := make(chan struct{})
	p.stop = stop
	p.Console.line.setTaken(true)
	go func() {
		for {
			fmt.Fprintf(p.Console.Stderr, "\r\033[K%.*s", p.Console.StderrWidth-1, line())
			select {
			case <-stop:
				return
			case <-time.After(interval):
			}
		}
	}()
}

// End removes the line from a terminal.
func (p *Progress) End() {
	p.text = ""
	if p.stop != nil {
		p.stop <- struct{}{}
		p.stop = nil
		p.Console.line.setTaken(false)
		fmt.Fprint(p.Console.Stderr, "\r\033[K")
	}
}
