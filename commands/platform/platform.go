// Package platform knows the programs that install etcd: where each keeps etcd's settings, and how it operates a
// member. [Find] reads the files that exist on this machine, and [Etcd.Config] turns one of them into the settings
// of a command. platform.go has the table.
//
// The package reads files, never processes, and sends no requests. "proxy start" doesn't use it, because a proxy with
// the member's certificate would give the member's permissions to every local user.
package platform

import (
	"cmp"
	"path/filepath"

	"etcdops/discover/datadir"
	"etcdops/discover/prose"
)

// Platform is a way in which etcd is installed. Its texts only have commands that a test runs, or that the platform's
// manual gives for that purpose. "etcdops help platforms" has the longer procedures, and names the manuals' pages.
type Platform struct {
	Name    string
	Program string // the names that etcd's process may have, for ps -C

	// Log is the command that shows the end of etcd's log, or leads to it as LogNote says. The reason for a panic
	// is followed by up to 40 lines of stack trace, by systemd's messages, and by about 80 lines of the next start.
	Log     string
	LogNote prose.Text
	// Start, Stop, Restart and Renew say how to start, stop or restart a member, and how to renew its certificates, on
	// its machine. Start does nothing to a member that runs. Renew is "" if the operator makes the certificates. If
	// the renewal restarts etcd, RenewBy says how.
	Start, Stop, Restart, Renew, RenewBy prose.Text
	// Join and Recover say how to add a member, and how to make a survivor a cluster of one. Both are "" unless
	// the platform manages the members.
	Join, Recover prose.Text
	// Restore says how to restore a snapshot. It is "" unless the platform has its own way.
	Restore prose.Text

	client    string   // its client certificate, beside the CA and without .crt or .key
	workDirs  []string // the directories in which etcd usually runs
	inDataDir bool     // its file is in etcd's data directory, whose owner is therefore etcd's user
}

// ManagesMembers reports whether the platform adds the members itself, so that no proxy should be promoted. p may be nil.
func (p *Platform) ManagesMembers() bool { return p != nil && p.Join != "" }

// RenewalRestarts reports whether the platform restarts etcd to renew its certificates. p may be nil.
func (p *Platform) RenewalRestarts() bool { return p != nil && p.RenewBy != "" }

// place is a file with etcd's settings. Its content decides in which format it is read.
type place struct {
	path     string
	platform *Platform // nil if the members are elsewhere
}

// places are in the order in which they are preferred. Debian's file is late, because installing the package is
// enough to start an etcd with it.
var places = []place{
	{"/etc/kubernetes/manifests/etcd.yaml", kubeadm},
	{"/var/lib/rancher/rke2/server/db/etcd/config", rke2},
	{"/var/lib/rancher/k3s/server/db/etcd/config", k3s},
	{"/etc/etcd.env", service},       // kubespray
	{"/etc/etcd/etcd.conf", service}, // RHEL, autobase
	{"/etc/etcd/etcd.conf.yml", service},
	{"/etc/etcd/etcd.conf.yaml", service}, // Percona's guide for Patroni
	{"/etc/default/etcd", service},        // Debian, Ubuntu
	{"/etc/kubernetes/manifests/kube-apiserver.yaml", nil},
}

var service = &Platform{
	Name: "etcd.service", Program: "etcd",
	Log:     "journalctl -u etcd -n 200",
	Start:   "`systemctl start etcd`",
	Stop:    "`systemctl stop etcd`",
	Restart: "`systemctl restart etcd`",

	workDirs: []string{"/var/lib/etcd", "/"}, // RHEL's unit, and systemd's default
}

const seeHelp = " (see `etcdops help platforms`)"

// kubeadm is completed by kubeadmFor. Stopping the kubelet leaves etcd running, and the kubelet restarts a killed one.
var kubeadm = &Platform{
	Name: "kubeadm", Program: "etcd", client: "healthcheck-client",
	Log:     "crictl ps -a | grep etcd",
	LogNote: "`crictl logs ID` shows the log of this container",
	Start:   "`systemctl start kubelet`, with etcd.yaml in /etc/kubernetes/manifests",
	Stop:    "move etcd.yaml out of /etc/kubernetes/manifests, and wait until etcd has exited",
	Restart: "move etcd.yaml out of /etc/kubernetes/manifests, and back after 20 s",
	Renew:   "run `kubeadm certs renew all` on all control-plane nodes before any etcd restarts" + seeHelp,
	Join:    "with kubeadm join --control-plane" + seeHelp,
}

// kubeadmFor returns the platform of a manifest. On a host that only runs etcd, kubeadm adds no member, and usually
// lacks the CA's key.
func kubeadmFor(e *Etcd) *Platform {
	p := *kubeadm
	dataDir := cmp.Or(e.values["data-dir"].Text, "etcd's data directory")
	p.Recover = prose.F("copy %s, add --force-new-cluster to etcd.yaml in /etc/kubernetes/manifests, and remove that flag as soon as etcd serves", dataDir)
	if e.ConfigFile != "" { // the kubelet doesn't watch that file
		p.Recover = prose.F(`copy %s, add the line "force-new-cluster: true" to %s, restart etcd (%s), and remove that line as soon as etcd serves`, dataDir, e.ConfigFile, p.Restart)
	}
	if !datadir.Exists(filepath.Join(filepath.Dir(e.Path), "kube-apiserver.yaml")) {
		p.Renew = "make new ones where the CA's key is, and copy them to all members before any etcd restarts" + seeHelp
		p.Join = "with etcdctl's member add --learner" + seeHelp
	}
	return &p
}

// joinAsServer has to name the setting "server": without it and without data, k3s and RKE2 begin a new,
// empty cluster.
const joinAsServer = "with server set to a running node, without cluster-init, and with server/db moved aside" + seeHelp

var k3s = &Platform{
	Name: "k3s", Program: "k3s,k3s-server", client: "client", inDataDir: true,
	Log:     "journalctl -u k3s -n 200",
	Start:   "`systemctl start k3s`",
	Stop:    "`systemctl stop k3s`",
	Restart: "`systemctl restart k3s`",
	Renew:   "k3s does that at its start, on one server at a time" + seeHelp,
	RenewBy: "`systemctl restart k3s`",
	Join:    joinAsServer,
	Recover: "stop k3s, copy its server/db, run `k3s server --cluster-reset` with the service's flags and settings except server, and start k3s",
	Restore: "stop k3s on all servers, and run `k3s server --cluster-reset --cluster-reset-restore-path FILE`" + seeHelp,
}

// RKE2's etcd keeps running when the service stops or restarts, so the advice stops etcd itself. RKE2's script that
// stops all pods is no alternative: it sends SIGKILL, and some releases of the script delete mounted data.
var rke2 = &Platform{
	Name: "RKE2", Program: "etcd", client: "client", inDataDir: true,
	Log:     "journalctl -u rke2-server -n 200",
	LogNote: "etcd's own log is in /var/log/pods",
	Start:   "`systemctl start rke2-server`",
	Stop:    "`systemctl stop rke2-server`, and then send etcd's process SIGTERM",
	Restart: "stop etcd's container with crictl, and the kubelet starts it again" + seeHelp,
	Renew:   "RKE2 does that at its start, on one server at a time" + seeHelp,
	RenewBy: "`systemctl restart rke2-server`",
	Join:    joinAsServer,
	Recover: "stop rke2-server, send etcd SIGTERM, copy server/db to another disk, run `rke2 server --cluster-reset` without the setting server, and start rke2-server",
	Restore: "stop RKE2 and its etcd on all servers, and run `rke2 server --cluster-reset --cluster-reset-restore-path FILE`" + seeHelp,
}
