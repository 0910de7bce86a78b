package socket

import (
	"context"
	"fmt"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Watcher detects when peers disconnect. It uses one epoll instance for all connections. It detects
// a FIN even after unread data, and on connections that use TLS.
type Watcher struct {
	epoll *os.File
	raw   syscall.RawConn // the access to epoll's file descriptor

	mu    sync.Mutex
	next  int32 // the last token; tokens aren't reused soon, so that a late event doesn't trigger the wrong call
	calls map[int32]func()
}

// NewWatcher returns a watcher. It only works while Run is running.
func NewWatcher() (*Watcher, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create epoll: %w", err)
	}
	_ = unix.SetNonblock(fd, true) // so that Go's runtime waits for its events
	w := &Watcher{epoll: os.NewFile(uintptr(fd), "epoll"), calls: map[int32]func(){}}
	w.raw, err = w.epoll.SyscallConn()
	return w, err
}

// Run handles events until ctx is done.
func (w *Watcher) Run(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { _ = w.epoll.Close() })()
	events, n := make([]unix.EpollEvent, 128), 0
	wait := func(fd uintptr) bool {
		n, _ = unix.EpollWait(int(fd), events, 0)
		return n > 0
	}
	for w.raw.Read(wait) == nil {
		for _, ev := range events[:n] {
			if call := w.forget(ev.Fd); call != nil {
				call()
			}
		}
	}
}

func (w *Watcher) watch(raw syscall.RawConn, f func()) (stop func()) {
	w.mu.Lock()
	for w.next++; w.calls[w.next] != nil; w.next++ {
	}
	token := w.next
	w.calls[token] = f
	w.mu.Unlock()

	ev := unix.EpollEvent{Events: unix.EPOLLRDHUP | unix.EPOLLONESHOT, Fd: token}
	w.control(unix.EPOLL_CTL_ADD, raw, &ev) // if the connection is closed, its reader notices
	return func() {
		w.forget(token)
		w.control(unix.EPOLL_CTL_DEL, raw, nil)
	}
}

func (w *Watcher) control(op int, raw syscall.RawConn, ev *unix.EpollEvent) {
	_ = w.raw.Control(func(epoll uintptr) {
		_ = raw.Control(func(fd uintptr) { _ = unix.EpollCtl(int(epoll), op, int(fd), ev) })
	})
}

func (w *Watcher) forget(token int32) func() {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.calls[token]
	delete(w.calls, token)
	return f
}
