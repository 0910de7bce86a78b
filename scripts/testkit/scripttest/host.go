package scripttest

// This file keeps the scripts apart from the machine on which they run, and tells them what it has.

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"etcdops/scripts/testkit/loopback"
	"etcdops/scripts/testkit/needs"
)

// prepareProcess sets what all scripts inherit.
func prepareProcess() {
	unix.Umask(0o022) // scripts check modes, and share files with other users
	// Scripts use a directory in memory, because etcd syncs its log to disk after every write.
	var shm unix.Statfs_t
	err := unix.Statfs("/dev/shm", &shm)
	if err == nil && shm.Bavail > 4<<30/4096 && shm.Flags&(unix.ST_NOEXEC|unix.ST_RDONLY) == 0 && os.Getenv("GOTMPDIR") == "" {
		os.Setenv("GOTMPDIR", "/dev/shm")
	}
}

// isInBox reports whether this process runs in scripts/sdbox, whose services and localhost belong to the scripts.
func isInBox() bool {
	name, _ := os.ReadFile("/run/systemd/container")
	return strings.TrimSpace(string(name)) == "sdbox"
}

// fixedPort matches a port at one of a script's own addresses or names.
var fixedPort = regexp.MustCompile(`(?:\$\w+'?|\}|%ip|\.test):(\d{4,5})\b`)

// claimNetwork returns a network in which the ports of all scripts are free, or fails the test.
func claimNetwork(t *testing.T, all []script) *loopback.Network {
	ports := []int{2379, 2380, 12380} // of the command "cluster"
	for _, s := range all {
		for _, match := range fixedPort.FindAllStringSubmatch(s.text, -1) {
			port, _ := strconv.Atoi(match[1])
			ports = append(ports, port)
		}
	}
	network, err := loopback.Claim(ports...)
	if errors.Is(err, loopback.ErrTaken) {
		t.Fatalf("%v\nhint: no script was run; give the tests a network of their own:\n  go mod download && scripts/isolate go test ./...", err)
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.Close)
	return network
}

const addresses = 12 // loopback addresses for each script

var scripts atomic.Uint32 // number of scripts that were started

// addressVariables returns $IP1 and so on for a script that starts, as NAME=value.
func addressVariables(t *testing.T, s script, network *loopback.Network) (environ []string) {
	number := 1 + scripts.Add(1)%250
	for i := 1; i <= addresses; i++ {
		environ = append(environ, fmt.Sprintf("IP%d=127.%d.%d.%d", i, network.N, number, i))
	}
	if strings.Contains(s.text, "ANYPORT") {
		environ = append(environ, fmt.Sprint("ANYPORT=", anyPort(t, network)))
	}
	return environ
}

var anyPorts atomic.Uint32 // number of ports that anyPort has tried

// anyPort returns a port that is free on all addresses. Each network has its own ports, above those of our examples
// and below the range from which the kernel assigns ports.
func anyPort(t *testing.T, network *loopback.Network) int {
	const first, count = 24000, 32
	for range count {
		port := first + count*network.N + int(anyPorts.Add(1)%count)
		if isFree(port) {
			return port
		}
	}
	t.Fatal("no port is free for $ANYPORT")
	return 0
}

func isFree(port int) bool {
	l, err := net.Listen("tcp", fmt.Sprint(":", port))
	return err == nil && l.Close() == nil
}

type testKey struct{}

// need implements the command "needs".
func need(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) == 1, "needs root|full-root|ipv6|hostip|PROGRAM")
	t := ts.Value(testKey{}).(testing.TB)
	switch args[0] {
	case "root":
		needs.Root(t)
	case "full-root":
		needs.FullRoot(t)
	case "ipv6":
		needs.IPv6(t)
	case "hostip":
		if ts.Getenv("HOSTIP") == "" {
			needs.Check(t, "an address other than loopback", unix.EADDRNOTAVAIL)
		}
	default:
		needs.Program(t, args[0])
	}
}
