package console

import (
	"fmt"
	"time"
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

	stop, began := make(chan struct{}), time.Now()
	p.stop = stop
	go func() {
		for {
			line := Textf("%s: %s", text, Duration(time.Since(began)))
			if time.Since(began) < estimate {
				line += Textf(" of about %s", Duration(estimate))
			}
			fmt.Fprintf(p.Console.Stderr, "\r\033[K%.*s", p.Console.StderrWidth-1, line)
			select {
			case <-stop:
				return
			case <-time.After(time.Second):
			}
		}
	}()
}

// ShowOnTerminal is for a routine wait, which isn't worth a line in a log.
func (p *Progress) ShowOnTerminal(text string) {
	if p.Console.StderrWidth > 0 {
		p.Show(text, 0)
	}
}

// End removes the line from a terminal.
func (p *Progress) End() {
	p.text = ""
	if p.stop != nil {
		p.stop <- struct{}{}
		p.stop = nil
		fmt.Fprint(p.Console.Stderr, "\r\033[K")
	}
}
