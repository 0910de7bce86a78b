package logs

import (
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	// queueSize is how many bytes may wait for the log's reader.
	queueSize = 1 << 20
	// tailSize is how many bytes a reader still gets at exit, if it is too slow for the whole queue.
	tailSize = 8 << 10
	// flushTimeout is how long Flush waits for the whole queue, and then again for its tail.
	flushTimeout = time.Second
)

// Queue is a writer that never blocks. If its reader falls behind, it drops the oldest writes, and logs
// the number of their lines in their place. Write whole lines, and call Flush before the process exits.
type Queue struct {
	to     io.Writer
	logger *slog.Logger // a logger that bypasses the queue

	mu       sync.Mutex
	entries  []string
	size     int           // the total size of entries, in bytes
	dropped  int           // the number of lines dropped since the start
	reported int           // how many of the dropped lines the log has mentioned
	emptied  chan struct{} // closed when run returns; nil while it isn't running
}

// Queue returns a queue that writes to o.To.
func (o Output) Queue() *Queue { return &Queue{to: o.To, logger: o.Logger()} }

// Write implements io.Writer. It never fails.
func (q *Queue) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries, q.size = append(q.entries, string(p)), q.size+len(p)
	q.trim(queueSize)
	if q.emptied == nil {
		q.emptied = make(chan struct{})
		go q.run()
	}
	return len(p), nil
}

// run writes entries until there are none.
func (q *Queue) run() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.entries) > 0 {
		entry, missing := q.pop(), q.dropped-q.reported
		q.reported = q.dropped
		q.mu.Unlock()
		if missing > 0 {
			q.logger.Error("log lines dropped, because the log wasn't read fast enough", "lines", missing)
		}
		_, _ = io.WriteString(q.to, entry) // there is nowhere to report an error
		q.mu.Lock()
	}
	close(q.emptied)
	q.emptied = nil
}

// trim drops the oldest entries until the others fit into size, but keeps the newest. The caller must hold mu.
func (q *Queue) trim(size int) {
	for q.size > size && len(q.entries) > 1 {
		q.dropped += strings.Count(q.pop(), "\n")
	}
}

// pop removes the oldest entry, and returns it. The caller must hold mu.
func (q *Queue) pop() string {
	entry := q.entries[0]
	q.entries, q.size = q.entries[1:], q.size-len(entry)
	return entry
}

// Flush blocks until the queue is empty, but at most for twice flushTimeout. A slow reader skips to the last
// lines, because they say why the process exits.
func (q *Queue) Flush() {
	for _, size := range []int{queueSize, tailSize} {
		q.mu.Lock()
		q.trim(size)
		emptied := q.emptied
		q.mu.Unlock()
		if emptied != nil {
			select {
			case <-emptied:
			case <-time.After(flushTimeout):
			}
		}
	}
}

// Dropped returns how many lines have been dropped.
func (q *Queue) Dropped() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Unwrap returns the writer behind the queue: see console.File.
func (q *Queue) Unwrap() io.Writer { return q.to }
