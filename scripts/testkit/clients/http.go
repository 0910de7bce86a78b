// Package clients contains simple clients for scripts, because curl and grpcurl aren't installed
// everywhere. HTTP makes HTTP requests. GRPC makes gRPC calls.
package clients

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"etcdops/scripts/testkit/certs"
)

// HTTP is the program "http" of the scripts. It makes a request on a new connection and prints the
// response as it arrives. It fails if the response is missing or incomplete.
//
//	http [-unix PATH] [-cacert FILE] [-cert FILE -key FILE] [-tls 1.2] [-h2] [-chunked]
//	     [-authorization TOKEN] [-origin ORIGIN] [-host HOST] [-type CONTENT-TYPE] [-limit TIME] [-after FILE] METHOD URL [BODY]
func HTTP(args []string) error {
	flags := flag.NewFlagSet("http", flag.ContinueOnError)
	unix := flags.String("unix", "", "connect to this socket")
	loadTLS := certs.Flags(flags)
	version := flags.String("tls", "", "maximum TLS version")
	h2 := flags.Bool("h2", false, "offer HTTP/2; without TLS, use it")
	chunked := flags.Bool("chunked", false, "send the body without its length")
	authorization := flags.String("authorization", "", "value of the Authorization field")
	origin := flags.String("origin", "", "value of the Origin field")
	host := flags.String("host", "", "value of the Host field")
	contentType := flags.String("type", "", "value of the Content-Type field")
	after := flags.String("after", "", `print "waiting" after 100 Continue, and send the body once this file exists`)
	limit := flags.Duration("limit", 10*time.Minute, "time limit for the request")
	if err := flags.Parse(args); err != nil || flags.NArg() < 2 || flags.NArg() > 3 {
		return errors.New("usage: http [FLAG...] METHOD URL [BODY]")
	}
	conf, err := loadTLS()
	if err != nil {
		return err
	}
	if *version == "1.2" {
		conf.MaxVersion = tls.VersionTLS12
	}
	transport := &http.Transport{DisableKeepAlives: true, ForceAttemptHTTP2: *h2, TLSClientConfig: conf}
	if *h2 && strings.HasPrefix(flags.Arg(1), "http:") {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	if *unix != "" {
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", *unix)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), *limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, flags.Arg(0), flags.Arg(1), strings.NewReader(flags.Arg(2)))
	if err != nil {
		return err
	}
	req.Host = cmp.Or(*host, req.Host)
	if *contentType != "" {
		req.Header.Set("Content-Type", *contentType)
	}
	if *after != "" {
		transport.ExpectContinueTimeout = *limit
		req.Header.Set("Expect", "100-continue")
		req.Body = lateBody{req.Body, *after}
	}
	if *chunked {
		req.ContentLength = -1
	}
	if *authorization != "" {
		req.Header.Set("Authorization", *authorization)
	}
	if *origin != "" {
		req.Header.Set("Origin", *origin)
	}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	fmt.Printf("%s %s\n", res.Proto, res.Status)
	for _, name := range slices.Sorted(maps.Keys(res.Header)) {
		fmt.Printf("%s: %s\n", name, strings.Join(res.Header[name], ", "))
	}
	fmt.Println()
	_, err = io.Copy(os.Stdout, res.Body)
	fmt.Println()
	return err
}

// lateBody is a body that blocks until a file exists.
type lateBody struct {
	io.ReadCloser
	file string
}

func (b lateBody) Read(p []byte) (int, error) {
	fmt.Println("waiting")
	for _, err := os.Stat(b.file); err != nil; _, err = os.Stat(b.file) {
		time.Sleep(10 * time.Millisecond)
	}
	return b.ReadCloser.Read(p)
}
