package scripttest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

func until(ts *testscript.TestScript, neg bool, args []string) {
	wantFail := len(args) > 0 && args[0] == "!"
	if wantFail {
		args = args[1:]
	}
	check(ts, !neg && len(args) >= 1, "until [!] [VAR=VALUE...] CMD [ARG...]")
	if !wantFail && len(args) > 2 && args[0] == "etcdctl" && args[1] == "--endpoints" && len(processesOf(ts).machines) == 0 {
		awaitListener(args[2])
	}
	var stdout, stderr string
	var err error
	isDone := retry(func() bool {
		stdout, stderr, err = output(ts, append([]string{RetriedVariable + "=1"}, args...))
		return (err != nil) == wantFail
	})
	if !isDone {
		ts.Fatalf("not after %v: %s: %v\n%s%s", timeout, strings.Join(args, " "), err, stdout, stderr)
	}
	fmt.Fprint(ts.Stdout(), stdout)
	fmt.Fprint(ts.Stderr(), stderr)
}

// retry is like eventually, with growing pauses. It is for conditions that start a program.
func retry(condition func() bool) bool {
	wait := pause
	for limit := time.Now().Add(timeout); !condition(); time.Sleep(wait) {
		if time.Now().After(limit) {
			return false
		}
		wait = min(2*wait, longPause)
	}
	return true
}

// awaitListener blocks until endpoint accepts connections, if it is one URL with a loopback address. After
// a refused connection, etcdctl would wait for a second or more.
func awaitListener(endpoint string) {
	_, hostPort, _ := strings.Cut(endpoint, "://")
	if address, err := netip.ParseAddrPort(hostPort); err != nil || !address.Addr().IsLoopback() {
		return
	}
	eventually(func() bool {
		conn, err := net.DialTimeout("tcp", hostPort, timeout)
		return err == nil && conn.Close() == nil
	})
}

func output(ts *testscript.TestScript, line []string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := command(ctx, ts, line)
	cmd.WaitDelay = timeout
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err = cmd.Run()
	return out.String(), errOut.String(), err
}

func untilLog(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && (len(args) == 2 || len(args) == 3), "untillog NAME REGEXP [COUNT]")
	want, err := regexp.Compile("(?m)" + args[1])
	ts.Check(err)
	count := 1
	if len(args) == 3 {
		count, err = strconv.Atoi(args[2])
		ts.Check(err)
	}
	p := find(ts, args[0])
	ended := false
	found := eventually(func() bool {
		ended = p.ended() // checked before the log is read, so that no output is missed
		return len(want.FindAllString(p.output(), count)) == count || ended
	})
	if !found || len(want.FindAllString(p.output(), count)) < count {
		ts.Fatalf("%s didn't print %s; ended: %v, time limit: %v\n%s", args[0], args[1], ended, timeout, p.output())
	}
}

// eventually reports whether the condition becomes true within the time that scripts wait.
func eventually(condition func() bool) bool {
	for limit := time.Now().Add(timeout); !condition(); time.Sleep(pause) {
		if time.Now().After(limit) {
			return false
		}
	}
	return true
}
