package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"syscall"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/source"
	"etcdops/proxy/ports"
)

// A service that can't listen keeps trying. If a member has the port, the proxy would get it at that member's next
// restart, and the member would stay down. So the proxy records a member's addresses, and doesn't try them again
// until that member has left its cluster: see member_ports_review.go.

// memberPortError is the cause of a *ports.ListenError for an address that belongs to a member.
type memberPortError struct {
	control.MemberPort
	path    string // the path of the record
	unsaved error  // why the address isn't in the record; nil if it is
}

// Error implements error.
func (e *memberPortError) Error() string {
	text := fmt.Sprintf("address already in use by an etcd member, seen at %s on %s", e.Address, e.At.Format(time.DateOnly))
	if e.HasIDs() {
		text += fmt.Sprintf(" (member %s of cluster %s)", e.MemberID, e.ClusterID)
	}
	if e.unsaved != nil {
		return fmt.Sprintf("%s; this can't be recorded: %v", text, e.unsaved)
	}
	return text
}

// explain returns how long to keep trying, and what the operator can do. setting names the flag with the address.
func (e *memberPortError) explain(setting string) (retryTimeout time.Duration, hint prose.Text) {
	hint = prose.F("choose another port in %s; or run no proxy here, and disable its service (`sudo etcdops members` works without it)", setting)
	if e.unsaved != nil {
		return 0, hint + "; otherwise, the proxy may take the port when that etcd restarts"
	}
	return shortRetryTimeout, hint + prose.F("; or, if that etcd is gone for good, run: `%s`", console.Quote("rm", e.path))
}

// listenURL is a TCP URL at which the proxy is set to listen.
type listenURL struct {
	url.URL
	setting string
}

// listenURLs returns the TCP URLs that the proxy has yet to open.
func (a *agent) listenURLs(clientURLs []url.URL) (urls []listenURL) {
	for _, u := range clientURLs {
		if network, _ := member.Address(&u); network != "unix" {
			urls = append(urls, listenURL{u, "--listen-client-urls"})
		}
	}
	for _, u := range a.unopenedMetricsURLs() {
		urls = append(urls, listenURL{u, "--listen-metrics-urls"})
	}
	return urls
}

// bind opens the client URLs and the metrics URLs, unless one of them belongs to a member. Beside etcd, the member at
// these ports is our own, so the record is only read, and never changed.
func (a *agent) bind(options ports.Options, besideEtcd bool) error {
	dir, urls := a.promoter.DataDir, a.listenURLs(options.ListenClientURLs)
	record, err := control.ReadMemberPorts(dir)
	if err != nil {
		hint := prose.F("it has the ports of this machine's etcd; while that etcd runs, or if it is gone for good, run: `%s`", console.Quote("rm", control.MemberPortsPath(dir)))
		return console.Fail(console.ExitFailed, err, cmp.Or(datadir.Hint(err, dir), hint))
	}

	// Don't try a recorded address, unless its member has left the cluster by now.
	err = a.refuseMemberPorts(urls, record, nil)
	if !besideEtcd && errors.As(err, new(*memberPortError)) {
		record = a.reviewMemberPorts(record)
		err = a.refuseMemberPorts(urls, record, nil)
	}
	if err != nil {
		return err
	}

	if a.ports, err = ports.Listen(a.ctx, options, besideEtcd, a.logger); err == nil {
		err = a.serveMetrics(besideEtcd)
	}
	if besideEtcd || !errors.Is(err, syscall.EADDRINUSE) {
		return err // nil if all URLs are open
	}

	// An address is in use. If a member has it, record that.
	if a.ports != nil { // nobody accepts on these ports, so clients and our own requests would wait
		a.ports.Close()
	}
	unopened := a.listenURLs(options.ListenClientURLs) // unlike urls, without the metrics URLs that we have just opened
	found := a.findMemberPorts(unopened)
	if len(found) == 0 {
		return err
	}
	saveErr := saveMemberPorts(dir, append(record, found...))
	return cmp.Or(a.refuseMemberPorts(urls, found, saveErr), err)
}

// refuseMemberPorts returns a *ports.ListenError for the first URL whose address is in the record. unsaved is why the
// record couldn't be written, or nil.
func (a *agent) refuseMemberPorts(urls []listenURL, record control.MemberPorts, unsaved error) error {
	if len(record) == 0 {
		return nil
	}
	for _, u := range urls {
		_, address := member.Address(&u.URL)
		wanted, err := ports.Resolve(a.ctx, address)
		if i := slices.IndexFunc(record, func(p control.MemberPort) bool { return ports.Overlap(p.Address, wanted) }); i >= 0 {
			err = &memberPortError{record[i], control.MemberPortsPath(a.promoter.DataDir), unsaved}
		}
		if err != nil {
			return &ports.ListenError{URL: u.String(), Setting: u.setting, Err: err}
		}
	}
	return nil
}

// findMemberPorts returns the addresses of these URLs that members hold. It checks all URLs, because the member may be
// down by the time that the operator has corrected the first URL.
func (a *agent) findMemberPorts(urls []listenURL) (found control.MemberPorts) {
	identifying, cancel := context.WithTimeout(a.ctx, reviewTimeout)
	defer cancel()
	now := time.Now().UTC().Truncate(time.Second)
	for _, u := range urls {
		_, address := member.Address(&u.URL)
		wanted, err := ports.Resolve(a.ctx, address)
		if err != nil {
			continue
		}
		for _, held := range ports.HeldByMember(a.ctx, wanted, a.peerPorts()) {
			if !slices.ContainsFunc(found, func(p control.MemberPort) bool { return p.Address == held.Address }) {
				found = append(found, a.withIDs(identifying, control.MemberPort{Address: held.Address, At: now}, held))
			}
		}
	}
	return found
}

// peerPorts returns the ports in --initial-cluster.
func (a *agent) peerPorts() (numbers []uint16) {
	peerURLs, _ := source.ParseInitialCluster(a.conf.Sources.InitialCluster) // Values.Parse has checked it
	for _, u := range peerURLs {
		_, port := member.HostPort([]string{u})
		if n, err := strconv.ParseUint(port, 10, 16); err == nil {
			numbers = append(numbers, uint16(n))
		}
	}
	return numbers
}

// saveMemberPorts writes the record for an agent that doesn't have the lock yet.
func saveMemberPorts(dataDir string, record control.MemberPorts) error {
	lock, err := datadir.Lock(dataDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	return record.Write(dataDir)
}
