package director

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

// A stopping member with an http URL sends no GOAWAY while an HTTP/1.1 request is open, such as a watch. After 7 s,
// it closes all connections instead. But it closes idle HTTP/1.1 connections at once. So a proxy with clients keeps
// one such connection to each of these members: the guard.

// guardTime is how long a guard outlasts the proxy's clients, because scripts connect for each request.
const guardTime = time.Minute

// guardTimeLeft returns how much longer the proxy expects requests, if no client comes or stays.
func (d *Director) guardTimeLeft() time.Duration {
	if d.hasClients() {
		return guardTime
	}
	return guardTime - time.Duration(sinceEpoch()-d.lastClient.Load())
}

func (d *Director) expectsRequests() bool { return d.guardTimeLeft() > 0 }

func (d *Director) startGuards() {
	for _, e := range d.Endpoints() {
		if l := e.link.Load(); l != nil {
			l.startGuard()
		}
	}
}

func (l *link) startGuard() {
	if !l.e.TLS && l.memberID.Load() != 0 && !l.guarded.Swap(true) {
		go l.guard()
	}
}

// guard ends the link when the member begins to stop. It returns when the link ends or the clients have left. It
// gives up if the member doesn't speak HTTP/1.1, or something closes idle connections at once.
func (l *link) guard() {
	for l.ctx.Err() == nil {
		c, err := l.dialIdle()
		if err != nil {
			return
		}
		began := time.Now()
		isClosed := l.awaitClose(c)
		switch closed := time.Now(); {
		case isClosed && l.ctx.Err() == nil && l.confirmStop():
			l.cancel()
		case !l.e.d.expectsRequests():
			if l.guarded.Store(false); l.e.d.expectsRequests() { // one has come in between
				l.startGuard()
			}
			return
		case closed.Sub(began) < graceTime:
			return
		}
	}
}

// dialIdle returns a connection on which the member has answered a request. Only then does it count as idle.
func (l *link) dialIdle() (net.Conn, error) {
	c, err := l.e.dial(l.ctx, "http/1.1")
	if err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(l.e.answerTimeout()))
	l.e.askOptions(c, "keep-alive")
	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, answerLimit)), nil)
	if err == nil {
		err = answer.Body.Close()
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// answerLimit is the maximum length of the answer to OPTIONS *, in bytes.
const answerLimit = 16 << 10

// awaitClose reports whether the connection was closed before the proxy's clients had left. It closes the connection.
func (l *link) awaitClose(c net.Conn) bool {
	defer c.Close()
	defer context.AfterFunc(l.ctx, func() { _ = c.Close() })()
	for {
		_ = c.SetDeadline(time.Now().Add(l.e.d.guardTimeLeft()))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			return true
		}
		if !l.e.d.expectsRequests() {
			return false
		}
	}
}
