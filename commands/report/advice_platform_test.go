package report

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

func TestAdviceFitsThePlatform(t *testing.T) {
	for path, want := range map[string]struct {
		log, start string
		promotes   bool
	}{
		"/etc/kubernetes/manifests/etcd.yaml":         {log: "crictl logs", start: "systemctl start kubelet"},
		"/var/lib/rancher/rke2/server/db/etcd/config": {log: "/var/log/pods", start: "systemctl start rke2-server"},
		"/var/lib/rancher/k3s/server/db/etcd/config":  {log: "journalctl -u k3s", start: "systemctl start k3s"},
		"/etc/default/etcd":                           {log: "journalctl -u etcd ", start: "systemctl start etcd", promotes: true},
	} {
		p := platformAt(t, path)
		down, twin := adviceOn(p, stopped), adviceOn(p, func(m *health.Row) { m.Name = "m2" })
		if !strings.Contains(down, want.log) || !strings.Contains(down, want.start) || strings.Contains(down, "promot") != want.promotes {
			t.Errorf("%s, a stopped member: got\n%s", p.Name, down)
		}
		two := &ask.Members{Platform: p}
		two.Evidence.Members = cluster(fine, fine)
		c := &console.Console{Stdout: new(strings.Builder)}
		c.SetColor(console.ColorNever)
		hint := console.Hint(NewMembers(two, "", nil).PrintMayStop(c, "m2", "json")).String()
		if strings.Contains(hint, "promot") != want.promotes || !strings.Contains(hint, p.Join.String()) {
			t.Errorf("%s, one of two members shall stop: got %s", p.Name, hint)
		}
		if all := fmt.Sprint(*p); strings.Contains(all, "killall") {
			t.Errorf("%s advises a script that can delete data: %s", p.Name, all)
		}
		if wrong := adviceOn(p, func(m *health.Row) { m.Problem = health.DataDiffers }); p.Stop == "" || !strings.Contains(wrong, p.Stop.String()) {
			t.Errorf("%s, a member that has to stop: got\n%s", p.Name, wrong)
		}
		if renewal := adviceOn(p, expiring); strings.Contains(renewal, "systemctl restart") != strings.Contains(renewal, "--may-stop m3") {
			t.Errorf("%s, a certificate that expires: got\n%s", p.Name, renewal)
		}
		if !strings.Contains(twin, p.Restart.String()) {
			t.Errorf("%s, a member that needs another name: got\n%s", p.Name, twin)
		}
	}
}

func expiring(m *health.Row) {
	m.Certificate = &health.Certificate{NotAfter: time.Now().Add(72 * time.Hour)}
	m.PeerCertificate = m.Certificate
}

func TestKubeadmOnlyJoinsBesideAPIServer(t *testing.T) {
	const manifests = "/etc/kubernetes/manifests/"
	alone, stacked := platformAt(t, manifests+"etcd.yaml"), platformAt(t, manifests+"etcd.yaml", manifests+"kube-apiserver.yaml")
	if strings.Contains(adviceOn(alone, stopped), "kubeadm join") || !strings.Contains(adviceOn(stacked, stopped), "kubeadm join") {
		t.Errorf("alone: %s; beside the API server: %s", alone.Join, stacked.Join)
	}
}

// The last row of the terminal has the next prompt.
func TestOneFaultFitsTerminal(t *testing.T) {
	local := func(m *health.Row) { unreachable("")(m); m.LocalURL, m.Heard = true, true }
	corrupt := func(m *health.Row) {
		m.Status, m.Alarms = member.Unhealthy, []remote.Alarm{{Kind: remote.AlarmCorrupt, Member: 3}}
	}
	clusters := map[string]health.Rows{
		"expiring": cluster(expiring, expiring, expiring), "localhost": cluster(fine, local, local), "corrupt": cluster(corrupt, corrupt, corrupt),
		"full": cluster(full(fine), full(fine), full(fine)), "no quorum": cluster(survivor(5, 5), stopped, stopped),
	}
	for name, fault := range map[string]change{
		"stopped": stopped, "off": unreachable(health.NoConnection), "hangs": unreachable(health.Hangs), "no leader": survivor(5, 5),
		"certificate": unreachable(health.ItsCertificate), "learner": learner,
		"cut off":    func(m *health.Row) { m.PeerLink, m.PeerLinkReason = health.LinkDown, "the leader can't reach it" },
		"differs":    func(m *health.Row) { m.Problem = health.DataDiffers },
		"expired":    func(m *health.Row) { m.PeerCertificate = new(health.Certificate) },
		"not voting": func(m *health.Row) { m.NotVoting, m.Version = true, "3.5.35" },
	} {
		clusters[name] = cluster(fine, fine, fault)
	}
	for path, pki := range map[string]string{
		"/etc/kubernetes/manifests/etcd.yaml": "/etc/kubernetes/pki/etcd/healthcheck-", "/etc/default/etcd": "/etc/ssl/etcd/",
		"/var/lib/rancher/rke2/server/db/etcd/config": "/var/lib/rancher/rke2/server/tls/etcd/",
		"/var/lib/rancher/k3s/server/db/etcd/config":  "/var/lib/rancher/k3s/server/tls/etcd/",
	} {
		for name, rows := range clusters {
			answers := &ask.Members{Platform: platformAt(t, path), File: &platform.Etcd{Path: path, Guard: new(config.Guard)}}
			answers.ClusterID, answers.Evidence = 1, health.Evidence{At: time.Now(), Depth: health.DepthLinks, Members: rows}
			answers.TLSFiles = &remote.TLSFiles{CA: pki + "server-ca.crt", Cert: pki + "client.crt", Key: pki + "client.key"}
			var screen strings.Builder
			c := &console.Console{Stdout: &screen, StdoutWidth: 80}
			c.SetColor(console.ColorNever)
			r := NewMembers(answers, "", nil)
			if err := c.Print("", r, r.Page(c, "")); err != nil || strings.Count(screen.String(), "\n") > 23 {
				t.Errorf("%s, %s: %v\n%s", path, name, err, &screen)
			}
		}
	}
}

// platformAt returns the platform that keeps etcd's settings at the first of these paths.
func platformAt(t *testing.T, paths ...string) *platform.Platform {
	t.Helper()
	root := t.TempDir()
	for _, path := range paths {
		if err := os.MkdirAll(filepath.Join(root, path), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return platform.Find(root)[0].Platform
}

// adviceOn returns the texts and commands for a cluster of three whose last member has a fault.
func adviceOn(p *platform.Platform, fault change) string {
	report := &control.Members{Evidence: health.Evidence{At: time.Now(), Members: cluster(fine, fine, fault), Managed: p.ManagesMembers(), RenewalRestarts: p.RenewalRestarts()}}
	var lines []string
	for _, a := range adviceFor(health.Judge(report.Evidence), report, caller{Platform: p}) {
		for _, step := range append(a.IfLost, a.Step) {
			lines = append(append(lines, step.Text.String()), step.Commands...)
		}
	}
	return strings.Join(lines, "\n")
}
