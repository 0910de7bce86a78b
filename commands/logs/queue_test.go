package logs

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/commands/console"
)

// slowLog blocks until open is closed, and then takes delay for each write.
type slowLog struct {
	open  chan struct{}
	delay time.Duration
	text  strings.Builder
}

func (l *slowLog) Write(p []byte) (int, error) {
	<-l.open
	time.Sleep(l.delay)
	return l.text.Write(p)
}

// Each line is either written whole and in order, or counted. The count has the log's form, at any level.
func TestQueueDropsOldestLines(t *testing.T) {
	terminal := &console.Console{StderrWidth: 200}
	terminal.SetColor(console.ColorNever)
	for notice, o := range map[string]Output{
		" level=ERROR msg=": {level: slog.LevelError}, `"lines":`: {isJSON: true}, failure + "time=": {journal: true}, " ERROR log ": {terminal: terminal},
	} {
		synctest.Test(t, func(t *testing.T) {
			const total, length = 3000, 1000
			log := &slowLog{open: make(chan struct{})}
			o.To = log
			q := o.Queue()
			o.To = q
			etcd, line := o.Etcd(), func(i int) string { return fmt.Sprintf("x%0*d\n", length-2, i) }
			for i := range total {
				io.WriteString(etcd, line(i)[:900])
				io.WriteString(etcd, line(i)[900:])
				synctest.Wait()
			}
			close(log.open)
			q.Flush()
			var want strings.Builder
			for i := 1 + q.Dropped(); i < total; i++ {
				want.WriteString(line(i))
			}
			got := strings.SplitAfterN(log.text.String(), "\n", 3)
			if got[0] != line(0) || got[2] != want.String() || q.Dropped() != total-1-queueSize/length {
				t.Errorf("%s: wrong lines, %d dropped", notice, q.Dropped())
			}
			if !strings.Contains(got[1], notice) || !strings.Contains(got[1], fmt.Sprint(q.Dropped())) {
				t.Errorf("got %q, want %q", got[1], notice)
			}
		})
	}
}

func TestFlushWritesTheLastLine(t *testing.T) {
	for delay, drops := range map[time.Duration]bool{time.Millisecond: false, 50 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			log := &slowLog{open: make(chan struct{}), delay: delay}
			q := Output{To: log}.Queue()
			for range 500 {
				fmt.Fprintf(q, "%1000s\n", "")
			}
			fmt.Fprintln(q, "last")
			close(log.open)
			q.Flush()
			if !strings.HasSuffix(log.text.String(), "\nlast\n") || q.Dropped() > 0 != drops {
				t.Errorf("%v for each line: %d bytes written, %d lines dropped", delay, log.text.Len(), q.Dropped())
			}
		})
	}
}

func TestFlushGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{open: make(chan struct{})}
		defer close(log.open)
		q, began := Output{To: log}.Queue(), time.Now()
		fmt.Fprintln(q, "last")
		q.Flush()
		if took := time.Since(began); took != 2*flushTimeout {
			t.Errorf("it took %v", took)
		}
	})
}

func TestJournalBehindAQueue(t *testing.T) {
	info, err := os.Stderr.Stat()
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	if !isJournal(&console.Console{Stderr: Output{To: os.Stderr}.Queue(), Environ: []string{fmt.Sprintf("JOURNAL_STREAM=%d:%d", stat.Dev, stat.Ino)}}) {
		t.Error("the journal isn't detected")
	}
}
