package commands

import (
	"strings"
	"testing"

	"etcdops/commands/console"
)

func TestStatusOfNoProxy(t *testing.T) {
	for _, line := range []string{"proxy status", "proxy accept-cluster cdf818194e3a8c32"} {
		got := run(t, strings.Fields(line)...)
		want := "etcdops: no proxy is running on this machine\nhint: start one with: etcdops proxy start (if one has run here before, with the same flags); if it is a service, see: systemctl status etcdops\n"
		if got.code != console.ExitNoProxy || got.stdout != "" || got.stderr != want {
			t.Errorf("%s: exit code %d, %q, %q", line, got.code, got.stdout, got.stderr)
		}
	}
}
