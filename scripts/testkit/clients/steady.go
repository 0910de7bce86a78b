package clients

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"etcdops/discover/clock"
	"etcdops/scripts/testkit/certs"
)

type steady struct {
	api, call, url, prefix, value, after             string
	count, rate, workers, connections, keys, watches int
	gzip                                             bool
	tls                                              *tls.Config
	fail                                             context.CancelCauseFunc // ends the program with an error
}

// sender makes one request on its connection, and waits for the response.
type sender func(ctx context.Context, key string) error

// Steady is the program "steady" of the scripts: a client whose requests are known exactly. It opens
// its connections and watches, prints "ready", and sends requests for the keys PREFIX0, PREFIX1 and
// so on, in turn. Then it prints "done: …", and keeps its connections until SIGINT or SIGTERM. It
// fails if a request or a watch fails. URL is http://, https:// or unix://.
//
//	steady [-name NAME] [-api grpc|json|v2] [-call range|put|delete|renew] [-count N] [-rate N] [-workers N]
//	       [-connections N] [-keys N] [-size BYTES] [-watches N] [-gzip] [-after FILE]
//	       [-cacert FILE] [-cert FILE -key FILE] URL PREFIX
func Steady(args []string) (err error) {
	var s steady
	flags := flag.NewFlagSet("steady", flag.ContinueOnError)
	name := flags.String("name", "", "name of the process; Linux keeps 15 bytes")
	flags.StringVar(&s.api, "api", "grpc", "grpc, json or v2")
	flags.StringVar(&s.call, "call", "range", "range, put, delete or, with grpc, renew: a message on a keep-alive stream")
	flags.IntVar(&s.count, "count", 0, "requests; 0 means until SIGINT, -1 means none")
	flags.IntVar(&s.rate, "rate", 0, "maximum requests per second; 0 means no limit")
	flags.IntVar(&s.workers, "workers", 1, "parallel requests; json and v2 send one at a time on each connection")
	flags.IntVar(&s.connections, "connections", 1, "connections for requests")
	flags.IntVar(&s.keys, "keys", 1, "different keys")
	size := flags.Int("size", -1, `bytes of each value; -1 means the text "secret-value"`)
	flags.IntVar(&s.watches, "watches", 0, "watches of PREFIX; json and v2 open a connection for each")
	flags.BoolVar(&s.gzip, "gzip", false, "compress gRPC messages")
	flags.StringVar(&s.after, "after", "", "wait for this file before the first request")
	loadTLS := certs.Flags(flags)
	if flags.Parse(args) != nil || flags.NArg() != 2 || min(s.workers, s.connections, s.keys) < 1 ||
		!slices.Contains([]string{"grpc", "json", "v2"}, s.api) || !slices.Contains([]string{"range", "put", "delete", "renew"}, s.call) {
		return errors.New("usage: steady [FLAG...] URL PREFIX")
	}
	s.url, s.prefix, s.value = flags.Arg(0), flags.Arg(1), "secret-value"
	if *size >= 0 {
		s.value = strings.Repeat("x", *size)
	}
	if s.tls, err = loadTLS(); err != nil {
		return err
	}
	if *name != "" {
		if err := os.WriteFile("/proc/self/comm", []byte(*name), 0o600); err != nil {
			return err
		}
	}
	return s.run()
}

func (s *steady) run() error {
	// A signal doesn't cancel open requests, so that the printed number is the number that was sent.
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	s.fail = fail
	open := s.openHTTP
	if s.api == "grpc" {
		open = s.openGRPC
	}
	senders, err := open(ctx)
	if err != nil {
		return err
	}
	running, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(running, stop) // a second signal ends the program even if a request hangs
	fmt.Println("ready")
	for s.after != "" && clock.Sleep(running, 5*time.Millisecond) == nil {
		if _, err := os.Stat(s.after); err == nil {
			break
		}
	}
	began := time.Now()
	sent := s.send(ctx, running, senders)
	if ctx.Err() == nil {
		fmt.Printf("done: %d requests, %.0f per second\n", sent, float64(sent)/max(time.Since(began), 1).Seconds())
	}
	<-running.Done()
	runtime.KeepAlive(senders) // the garbage collector closes unreachable connections
	return context.Cause(ctx)
}

// send makes requests until it has reached the count or running is done. It returns their number.
func (s *steady) send(ctx, running context.Context, senders []sender) int64 {
	var started, sent atomic.Int64
	var workers sync.WaitGroup
	began := time.Now()
	for range s.workers {
		workers.Go(func() {
			for running.Err() == nil {
				i := int(started.Add(1)) - 1
				if s.count != 0 && i >= s.count {
					return
				}
				if s.rate > 0 && clock.Sleep(running, time.Duration(i+1)*time.Second/time.Duration(s.rate)-time.Since(began)) != nil {
					return
				}
				key := s.prefix + strconv.Itoa(i%s.keys)
				if err := senders[i%len(senders)](ctx, key); err != nil {
					s.fail(fmt.Errorf("%s %q: %w", s.call, key, err))
					return
				}
				if n := sent.Add(1); s.count == 0 && n%10000 == 0 {
					fmt.Println("sent", n)
				}
			}
		})
	}
	workers.Wait()
	return sent.Load()
}
