// Package peers contains servers for tests: a fake member (NewMember, Hold), a port forwarder (Forward),
// a gateway (Gateway), a name server (DNS) and a service manager (Notified). A Network partitions etcd members.
package peers

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"sync/atomic"
	"syscall"
	"time"
)

// Forward is the program "forward" of the scripts. It forwards connections, so that a port can
// disappear while the process behind it continues to run. It prints "forwarding" once it is
// listening. After SIGHUP, it prints "forgotten", and the open connections stay silent, as if a NAT had
// forgotten them. Several targets take turns. With -clock, it changes the Date of HTTP responses.
//
//	forward [-rate BYTES] [-clock TIME] LISTEN TARGET [TARGET...]
func Forward(args []string) error {
	flags := flag.NewFlagSet("forward", flag.ContinueOnError)
	rate := flags.Int("rate", 0, "bytes per second to TARGET; 0 means no limit")
	clock := flags.Duration("clock", 0, "how far the target's clock seems to be ahead")
	if err := flags.Parse(args); err != nil || flags.NArg() < 2 {
		return errors.New("usage: forward [-rate BYTES] [-clock TIME] LISTEN TARGET [TARGET...]")
	}
	l, err := net.Listen("tcp", flags.Arg(0))
	if err != nil {
		return err
	}
	var hangups atomic.Int64
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	go func() {
		for range hangup {
			hangups.Add(1)
			fmt.Println("forgotten")
		}
	}()
	fmt.Println("forwarding")
	for n := 0; ; n++ {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		before := hangups.Load()
		if *clock != 0 {
			c = wrongClock{c, *clock}
		}
		c = &peerConn{c, c, func() {
			if hangups.Load() != before {
				select {}
			}
		}}
		go forward(c, flags.Arg(1+n%(flags.NArg()-1)), *rate)
	}
}

func forward(in net.Conn, target string, rate int) {
	defer in.Close()
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer out.Close()
	go func() {
		_, _ = io.Copy(&slowWriter{out, rate}, in)
		_ = out.Close()
	}()
	_, _ = io.Copy(in, out)
}

// wrongClock changes the header field Date in what is written to it.
type wrongClock struct {
	net.Conn
	ahead time.Duration
}

var dateField = regexp.MustCompile(`\r\nDate: [^\r]+ GMT`)

func (c wrongClock) Write(p []byte) (int, error) {
	return c.Conn.Write(dateField.ReplaceAllLiteral(p, []byte("\r\nDate: "+time.Now().Add(c.ahead).UTC().Format(http.TimeFormat))))
}

// slowWriter writes at most rate bytes per second; 0 means no limit.
type slowWriter struct {
	io.Writer
	rate int
}

func (s *slowWriter) Write(p []byte) (int, error) {
	n, err := s.Writer.Write(p)
	if s.rate > 0 {
		time.Sleep(time.Duration(n) * time.Second / time.Duration(s.rate))
	}
	return n, err
}
