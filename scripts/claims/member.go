//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/scripts/claims/lab"
	"etcdops/scripts/testkit/certs"
)

const (
	clientPort = 2379
	peerPort   = 2380
)

// member is an etcd on its own machine.
type member struct {
	*lab.Machine
	cluster *cluster
	name    string // also of its files
	alias   string // its --name, if that is another one
	etcd    lab.Etcd
	learner bool
	flags   []string     // in addition to those of all members; the last value of a flag counts
	process *lab.Process // nil after stop

	proxy   []string // the command, if the member is a promoted proxy
	hasDisk bool     // see mountDisk

	// What the faults have done to it:
	frozen       bool
	lost         bool   // its data is gone, or it never had a machine
	unstarted    bool   // it was only added to the list
	typo         string // the peer URL with which it was added, if that is wrong
	broken       bool   // it has a fault of its own, so nobody expects it to come back
	alone        bool   // it was forced to be a cluster of one
	expired      bool   // its peer certificate has expired
	clientHidden bool   // the tool's machine can't reach its client port
	peerHidden   bool   // the same for its peer port
}

// memberName returns the name of the member with an index in cluster.members.
func memberName(index int) string { return fmt.Sprintf("m%d", index+1) }

func httpsURL(host string, port int) string { return fmt.Sprintf("https://%s:%d", host, port) }

func (m *member) clientURL() string { return httpsURL(m.Address, clientPort) }

func (m *member) peerURL() string { return cmp.Or(m.typo, httpsURL(m.Address, peerPort)) }

func (m *member) dataDir() string { return filepath.Join(m.cluster.dir, m.name) }

// ownName returns the value of --name.
func (m *member) ownName() string { return cmp.Or(m.alias, m.name) }

// up reports whether the member's process can answer.
func (m *member) up() bool { return m.process.Running() && !m.frozen }

// start starts etcd, and doesn't wait for it.
func (m *member) start(ctx context.Context) (err error) {
	m.process, err = lab.Start(ctx, m.Machine, m.cluster.dir, m.name, m.command())
	return err
}

func (m *member) command() []string {
	if m.proxy != nil {
		return m.proxy
	}
	return slices.Concat(m.etcd.Command, []string{
		"--name=" + m.ownName(), "--data-dir=" + m.name, "--unsafe-no-fsync", "--logger=zap",
		"--listen-client-urls=" + m.clientURL(), "--advertise-client-urls=" + m.clientURL(),
		"--listen-peer-urls=" + m.peerURL(), "--initial-advertise-peer-urls=" + m.peerURL(),
	}, m.tlsFlags(), m.flags)
}

func (m *member) tlsFlags() []string {
	own, ca := filepath.Join(m.cluster.dir, m.name), filepath.Join(m.cluster.dir, "ca.crt")
	return []string{
		"--cert-file=" + own + ".crt", "--key-file=" + own + ".key",
		"--client-cert-auth", "--trusted-ca-file=" + ca,
		"--peer-cert-file=" + own + "-peer.crt", "--peer-key-file=" + own + "-peer.key",
		"--peer-client-cert-auth", "--peer-trusted-ca-file=" + ca,
	}
}

// join sets the flags with which the member joins a cluster with this list. etcd only compares the
// URLs of the others, and would merge two entries with one name.
func (m *member) join(list []*member) {
	entries := []string{m.ownName() + "=" + m.peerURL()}
	for _, other := range list {
		if other != m {
			entries = append(entries, "other-"+other.name+"="+other.peerURL())
		}
	}
	m.flags = append(m.flags, "--initial-cluster="+strings.Join(entries, ","), "--initial-cluster-state=existing")
}

// stop blocks until the member has ended. It returns the signal that it has used: a frozen process
// only reacts to SIGKILL.
func (m *member) stop(signal syscall.Signal) syscall.Signal {
	if m.frozen {
		signal = syscall.SIGKILL
	}
	m.process.Stop(signal)
	m.process, m.frozen = nil, false
	return signal
}

// restart stops the member, and starts it with additional flags.
func (m *member) restart(ctx context.Context, flags ...string) error {
	m.stop(syscall.SIGTERM)
	m.flags = append(m.flags, flags...)
	return m.start(ctx)
}

// writePeerCertificate gives the member a new peer certificate. etcd reads the files for each new
// connection, so it needs no restart.
func (m *member) writePeerCertificate(end time.Time) error {
	return m.cluster.writeCertificate(m.name+"-peer", m.Address, end)
}

// writeCertificate creates NAME.crt and NAME.key for an address. If end is zero, the certificate is
// valid for a year.
func (c *cluster) writeCertificate(name, address string, end time.Time) error {
	return c.authority.WritePair(filepath.Join(c.dir, name), certs.Request{CommonName: name, Hosts: []string{address}, End: end})
}
