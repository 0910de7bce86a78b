package console

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressBar(t *testing.T) {
	for width, want := range map[int]string{
		0:  "",
		80: "\r\033[Ksaving [                    ] 0 B of 40 kB\r\033[Ksaving [#####               ] 10 kB of 40 kB, 1s left\r\033[K",
	} {
		synctest.Test(t, func(t *testing.T) {
			var screen strings.Builder
			p := Progress{Console: &Console{Stderr: &screen, StderrWidth: width}}
			counter := p.ShowBar("saving", 40_000)
			synctest.Wait()
			_, _ = counter.Write(make([]byte, 10_000))
			time.Sleep(300 * time.Millisecond)
			p.End()
			if screen.String() != want {
				t.Errorf("width %d: got %q", width, screen.String())
			}
		})
	}
}
