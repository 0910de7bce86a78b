package requests

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// timeout limits how long a row may receive nothing. A snapshot may take longer than that on a busy machine.
const timeout = time.Minute

type endpoint struct {
	url, address string
	tls          *tls.Config  // nil without TLS
	kept         *http.Client // for askKept
}

// newEndpoint returns the endpoint at a URL. It only uses conf for https.
func newEndpoint(url string, conf *tls.Config) *endpoint {
	scheme, address, _ := strings.Cut(url, "://")
	e := &endpoint{url: url, address: address}
	if scheme == "https" {
		e.tls = conf
	}
	e.kept = &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: e.tls}}
	return e
}

// exchange is a request and the part of the response that has been received so far.
type exchange struct {
	*request
	answer       answer
	received     []byte // the part of the response's body that has arrived
	began, ended bool   // whether the response has begun, and whether it has ended

	response *http.Response // only for HTTP/1.1; set once the header has been read
	stream   http2Stream
}

// conn is a client's connection.
type conn interface {
	write(ctx context.Context, x *exchange) error
	// read reads the next part of the response.
	read(x *exchange) error
	// cancel ends an exchange after the client has received everything that it wants.
	cancel(x *exchange) error
}

func sendBoth(ctx context.Context, a *endpoint, toA row, b *endpoint, toB row) (fromA, fromB []answer, err error) {
	var errA, errB error
	var wait sync.WaitGroup
	wait.Go(func() { fromA, errA = a.send(ctx, toA) })
	fromB, errB = b.send(ctx, toB)
	wait.Wait()
	return fromA, fromB, errors.Join(errA, errB)
}

// send makes the requests on one connection and returns a response for each.
func (e *endpoint) send(ctx context.Context, requests row) (answers []answer, err error) {
	if len(requests) == 0 {
		return nil, nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s to %s, after %d responses: %w", requests[0], e.address, len(answers), err)
		}
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(timeout, cancel)
	defer silence.Stop()
	exchanges := make([]*exchange, len(requests))
	for i, r := range requests {
		if exchanges[i], err = e.prepare(ctx, *r); err != nil {
			return nil, err
		}
	}
	c, err := e.dial(ctx, requests[0])
	if err != nil {
		return nil, err
	}
	for len(exchanges) > 0 {
		n := 1
		for n < len(exchanges) && exchanges[n].together {
			n++
		}
		for _, x := range exchanges[:n] {
			if err := c.write(ctx, x); err != nil {
				return answers, err
			}
		}
		for _, x := range exchanges[:n] {
			if err := e.read(ctx, c, x, silence); err != nil {
				return answers, err
			}
			answers = append(answers, x.answer)
		}
		exchanges = exchanges[n:]
	}
	return answers, nil
}

// read reads until the response is complete or the client has everything that it wants.
func (e *endpoint) read(ctx context.Context, c conn, x *exchange, silence *time.Timer) error {
	const slowly = 256 << 10 // bytes that a slow client reads at a time
	part, complete := x.wanted(x.received)
	meanwhile := x.details["meanwhile"]
	for !x.ended && !complete {
		before := len(x.received)
		if err := c.read(x); err != nil {
			return err
		}
		if len(x.received) > before {
			silence.Reset(timeout)
		}
		if x.has("slow") && before/slowly != len(x.received)/slowly {
			if err := e.pause(ctx); err != nil {
				return err
			}
		}
		if x.began && meanwhile != "" {
			words := append(strings.SplitN(meanwhile, " ", 3), "")
			if _, err := e.ask(ctx, words[0]+" "+words[1], words[2]); err != nil {
				return err
			}
			meanwhile = ""
		}
		part, complete = x.wanted(x.received)
	}
	x.answer = append(x.answer, "body "+string(part))
	if !complete {
		x.answer = append(x.answer, "frames "+strings.Join(x.stream.frames, ", "))
	}
	if x.ended {
		return nil
	}
	return c.cancel(x)
}

// ask makes an HTTP/1.1 request on a new connection.
func (e *endpoint) ask(ctx context.Context, line, body string) (answer, error) {
	r, err := parse(line, body)
	if err != nil {
		return nil, err
	}
	answers, err := e.send(ctx, row{r})
	return slices.Concat(answers...), err
}

// After pause, the endpoint has received everything that was sent before.
func (e *endpoint) pause(ctx context.Context) error {
	_, err := e.ask(ctx, "GET /version", "")
	return err
}

// dial opens a connection for the protocol of a request. The connection is closed when ctx is done.
func (e *endpoint) dial(ctx context.Context, first *request) (conn, error) {
	protocol := "h2" // the ALPN name
	if first.method != "" {
		protocol = "http/1.1"
	}
	c, err := new(net.Dialer).DialContext(ctx, "tcp", e.address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	if e.tls != nil {
		config := e.tls.Clone()
		config.ServerName, _, _ = net.SplitHostPort(e.address)
		config.NextProtos = []string{protocol}
		c = tls.Client(c, config)
	}
	if protocol == "h2" {
		return newHTTP2(e, c, first.number("window"))
	}
	return &http1Conn{e, bufio.NewReader(c), bufio.NewWriter(c)}, nil
}

var (
	learnerID = regexp.MustCompile(`"ID":"(\d+)"[^{}]*"isLearner":true`)
	token     = regexp.MustCompile(`"token":"([^"]+)"`)
)

// prepare encodes a request, and adds values from the endpoint's cluster, such as tokens.
func (e *endpoint) prepare(ctx context.Context, r request) (x *exchange, err error) {
	if strings.Contains(r.body, "$learner") {
		id, err := e.find(ctx, learnerID, "POST /v3/cluster/member/list", "{}")
		if err != nil {
			return nil, err
		}
		r.body = strings.ReplaceAll(r.body, "$learner", cmp.Or(id, "1"))
	}
	if r.has("root") {
		token, err := e.find(ctx, token, "POST /v3/auth/authenticate", `{"name":"root","password":"secret"}`)
		if err != nil {
			return nil, err
		}
		r.header = http.Header{"authorization": {token}}
	}
	r.body, err = r.encode()
	return &exchange{request: &r}, err
}

// find returns the part of the response that the regular expression captures, or "".
func (e *endpoint) find(ctx context.Context, value *regexp.Regexp, line, body string) (string, error) {
	a, err := e.ask(ctx, line, body)
	return append(value.FindStringSubmatch(strings.Join(a, "\n")), "", "")[1], err
}

// state returns responses that change with each write: the database's hash and the v2 API's index.
func (e *endpoint) state(ctx context.Context) (answer, error) {
	hash, hashErr := e.askKept(ctx, http.MethodPost, "/v3/maintenance/hash", "{}")
	index, indexErr := e.askKept(ctx, http.MethodHead, "/v2/keys/", "")
	return append(hash, index...), errors.Join(hashErr, indexErr)
}

// askKept makes an HTTP/1.1 request on a connection that stays open, which saves a TLS handshake. It
// returns the status, the v2 API's index and the body.
func (e *endpoint) askKept(ctx context.Context, method, path, body string) (answer, error) {
	req, err := http.NewRequestWithContext(ctx, method, e.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	res, err := e.kept.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return answer{res.Status, res.Header.Get("X-Etcd-Index"), string(text)}, err
}
