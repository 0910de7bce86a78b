package report

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover/health"
)

func TestAdviceFitsThePlatform(t *testing.T) {
	for path, want := range map[string]struct {
		log, start string
		promotes   bool
	}{
		"/etc/kubernetes/manifests/etcd.yaml":         {log: "crictl logs", start: "systemctl start kubelet"},
		"/var/lib/rancher/rke2/server/db/etcd/config": {log: "bin/crictl logs", start: "systemctl start rke2-server"},
		"/var/lib/rancher/k3s/server/db/etcd/config":  {log: "journalctl -u k3s", start: "systemctl start k3s"},
		"/etc/default/etcd":                           {log: "journalctl -u etcd ", start: "systemctl start etcd", promotes: true},
	} {
		p := platformAt(t, path)
		down, twin := adviceOn(p, stopped), adviceOn(p, func(m *health.Row) { m.Name = "m2" })
		if !strings.Contains(down, want.log) || !strings.Contains(down, want.start) || strings.Contains(down, "promot") != want.promotes {
			t.Errorf("%s, a stopped member: got\n%s", p.Name, down)
		}
		if all := fmt.Sprint(*p); strings.Contains(all, "killall") {
			t.Errorf("%s advises a script that can delete data: %s", p.Name, all)
		}
		if !strings.Contains(twin, p.Restart.String()) {
			t.Errorf("%s, a member that needs another name: got\n%s", p.Name, twin)
		}
	}
}

// platformAt returns the platform that keeps etcd's settings at a path.
func platformAt(t *testing.T, path string) *platform.Platform {
	t.Helper()
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, path), 0o700); err != nil {
		t.Fatal(err)
	}
	return platform.Find(root)[0].Platform
}

// adviceOn returns the texts and commands for a cluster of three whose last member has a fault.
func adviceOn(p *platform.Platform, fault change) string {
	report := &control.Members{Evidence: health.Evidence{At: time.Now(), Members: cluster(fine, fine, fault), Managed: p.ManagesMembers()}}
	var lines []string
	for _, a := range adviceFor(health.Judge(report.Evidence), report, caller{Platform: p}) {
		for _, step := range append(a.IfLost, a.Step) {
			lines = append(append(lines, step.Text.String()), step.Commands...)
		}
	}
	return strings.Join(lines, "\n")
}
