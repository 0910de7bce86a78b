//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// sampleInterval is long enough that reading a command's memory doesn't slow the command down.
const sampleInterval = 10 * time.Millisecond

// cost is what commands need from their start to their exit.
type cost struct {
	time            time.Duration
	heap, heapOfAll uint64 // the peaks of anonymous memory in bytes, without and with child processes
}

// costOf runs commands one after another, and reads their memory at the given interval. The time isn't rounded to it.
// The kernel's own record of the peak is of no use, because it includes the mapped database.
func (l *lab) costOf(ctx context.Context, interval time.Duration, commands ...string) (c cost, err error) {
	began := time.Now()
	for _, command := range commands {
		p, err := l.start(ctx, "command", command)
		if err != nil {
			return c, err
		}
		own, all := p.waitForPeak(interval)
		c.heap = max(c.heap, own)
		c.heapOfAll = max(c.heapOfAll, all)
		if err := p.failure(); err != nil {
			return c, err
		}
	}
	c.time = time.Since(began)
	return c, nil
}

// waitForPeak blocks until a process has exited. It returns the most anonymous memory that it was seen with, in bytes,
// without and with its children.
func (p *process) waitForPeak(interval time.Duration) (own, all uint64) {
	for {
		select {
		case <-p.done:
			return own, all
		case <-time.After(interval):
			status, _ := p.memory() // it may just have exited
			own = max(own, status.RssAnon)
			all = max(all, status.RssAnon+p.memoryOfChildren())
		}
	}
}

func (p *process) memoryOfChildren() (bytes uint64) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.Process.Pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for word := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(word)
			if child, err := procfs.NewProc(pid); err == nil && hasOwnMemory(child) {
				status, _ := child.NewStatus()
				bytes += status.RssAnon
			}
		}
	}
	return bytes
}

// hasOwnMemory reports whether a child has called exec. Until then it shares its parent's memory, which would count twice.
func hasOwnMemory(child procfs.Proc) bool {
	const forkedWithoutExec = 0x40 // PF_FORKNOEXEC in linux/sched.h
	stat, err := child.Stat()
	return err == nil && stat.Flags&forkedWithoutExec == 0
}
