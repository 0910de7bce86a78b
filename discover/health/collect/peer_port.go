package collect

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

const (
	// peerDialTimeout is short, because firewalls often drop what other machines than members send to peer ports.
	peerDialTimeout = time.Second
	// clientHeadStart is how long only a member's client URLs are asked. After that, the timeouts run side by side.
	clientHeadStart = 500 * time.Millisecond
)

// peerAnswer is what a peer port shows. etcd answers there even without a quorum, and before it serves clients.
type peerAnswer struct {
	Runs        bool                // etcd has answered, or a process has begun a TLS handshake that this machine can't complete
	ClusterID   member.ClusterID    // 0 if it is unknown
	HasServed   bool                // whether the answering cluster has stored a client URL, so it has had a quorum
	Members     []member.Member     // the members of the answering cluster
	NoTLS       bool                // the URL is https, but the answer wasn't
	OnlyTLS     bool                // the URL is http, but the port speaks TLS
	Certificate *health.Certificate // the port's certificate, which a server shows before it asks for the client's
	Err         error               // the error from the last URL that was asked
}

// askPeerPort asks one peer URL after another, until etcd answers.
func (i *Inspector) askPeerPort(ctx context.Context, peerURLs []string) (a peerAnswer) {
	ctx, cancel := context.WithTimeout(ctx, readingTimeout)
	defer cancel()
	d := remote.Dialer{TLS: remote.ForName(i.PeerTLS, ""), DialTimeout: peerDialTimeout, Interactive: true}
	d.TLS.ClientSessionCache = nil // a resumed session has the certificate of its first connection

	for _, peerURL := range peerURLs {
		answer, err := d.Get(ctx, peerURL, "/members")
		a = peerAnswer{Err: err}

		// The member list may have the wrong scheme, as after TLS was only enabled in the member's flags. The other
		// scheme then shows that etcd runs.
		failedAfterConnecting := err != nil && connectionProblem(err) == ""
		switch {
		case errors.As(err, new(tls.RecordHeaderError)): // the reply was plain text
			a.NoTLS = true
			answer, _ = d.Get(ctx, withoutTLS(peerURL), "/members")
		case failedAfterConnecting && strings.HasPrefix(peerURL, "http:"):
			answer, _ = d.Get(ctx, withTLS(peerURL), "/members")
			a.OnlyTLS = answer.Certificate != nil
		}

		if answer.Certificate != nil {
			a.Certificate = describePeer(answer.Certificate, peerURL)
			a.Certificate.Doubtful = a.Certificate.Doubtful || (d.TLS.RootCAs != nil && errors.As(err, new(x509.UnknownAuthorityError)))
		}

		a.ClusterID, _ = member.ParseClusterID(answer.Header.Get("X-Etcd-Cluster-Id"))
		var list []*pb.Member
		_ = json.Unmarshal(answer.Body, &list)
		for _, m := range list {
			a.Members = append(a.Members, member.Member{Name: m.GetName(), PeerURLs: m.GetPeerURLs(), ClientURLs: m.GetClientURLs()})
		}
		a.HasServed = slices.ContainsFunc(list, func(m *pb.Member) bool { return len(m.GetClientURLs()) > 0 })
		a.Runs = a.ClusterID != 0 || (a.Certificate != nil && answer.Status == 0)
		if a.Runs {
			break
		}
	}
	return a
}

// withTLS and withoutTLS add and remove the s in the schemes https and unixs.
func withTLS(url string) string    { return strings.Replace(url, ":", "s:", 1) }
func withoutTLS(url string) string { return strings.Replace(url, "s:", ":", 1) }

// inspect asks a member at its client URLs and, unless it answers there, at its peer port.
func (i *Inspector) inspect(ctx context.Context, m member.Member, members []member.Member) health.Row {
	if !canAskPeerPort(m, members) {
		return i.askClientURLs(ctx, m, members)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	askPeer := sync.OnceValue(func() peerAnswer { return i.askPeerPort(ctx, m.PeerURLs) })
	defer time.AfterFunc(clientHeadStart, func() { askPeer() }).Stop()
	row := i.askClientURLs(ctx, m, members)
	if !row.Answers() {
		addPeerAnswer(&row, askPeer(), m.ClusterID)
		row.WasFork = i.Marks != nil && i.Marks.IsFork(m.ID)
	}
	return row
}

// canAskPeerPort reports whether an answer at a member's peer URLs would be from that member.
func canAskPeerPort(m member.Member, members []member.Member) bool {
	if len(m.PeerURLs) == 0 { // auth hides the member list
		return false
	}
	if m.Endpoint != "" || m.IsElsewhere { // its peer URL is localhost, where another stock etcd may answer
		return false
	}

	// A URL with localhost leads to this machine's member, unless the whole cluster runs here.
	isElsewhere := func(other member.Member) bool { return !member.OnlyLocal(other.PeerURLs...) }
	return isElsewhere(m) || !slices.ContainsFunc(members, isElsewhere)
}

// addPeerAnswer is for a member of this cluster that hasn't answered at a client URL.
func addPeerAnswer(r *health.Row, a peerAnswer, cluster member.ClusterID) {
	r.PeerCertificate, r.PeerNoTLS, r.PeerOnlyTLS = a.Certificate, a.NoTLS, a.OnlyTLS
	r.PeerClosed = connectionProblem(a.Err) == health.Stopped
	switch problem := connectionProblem(a.Err); {
	case cluster != 0 && a.ClusterID != 0 && (a.ClusterID != cluster || r.IsFork):
		if r.OtherClusterID == 0 {
			r.Problem, r.Reason = "", fmt.Sprintf("another cluster, %s, answers at its peer port", a.ClusterID)
		}
		r.OtherClusterID, r.OtherClusterServed, r.OtherMembers = a.ClusterID, a.HasServed, a.Members
		r.Stray = len(a.Members) == 1
	case a.Runs:
		// A TLS handshake alone doesn't show the cluster. It may be from the other cluster that has answered at the client URL.
		r.PeerAnswers = a.ClusterID != 0 || r.OtherClusterID == 0
	case r.LocalURL && (problem == health.Stopped || problem == health.NoConnection || problem == health.Hangs):
		r.Problem, r.Reason = problem, "at its peer port: "+remote.Cause(a.Err)
	}
}

// readPeerCertificates sets the peer certificates of the members that have answered, once for each row. The others
// already have theirs.
func (i *Inspector) readPeerCertificates(ctx context.Context, rows health.Rows) {
	var all sync.WaitGroup
	for n := range rows {
		if row := &rows[n]; row.Answers() && !row.IsPeerAsked {
			row.IsPeerAsked = true
			all.Go(func() {
				a := i.askPeerPort(ctx, member.SecureURLs(row.PeerURLs))
				row.PeerCertificate, row.PeerNoTLS = a.Certificate, a.NoTLS
			})
		}
	}
	all.Wait()
}

// findPeerTLS sets PeerOnlyTLS for the members that have answered, but have no leader or can't be reached by others.
func (i *Inspector) findPeerTLS(ctx context.Context, rows health.Rows) {
	var all sync.WaitGroup
	unlinked := rows.Answering().Where(func(m *health.Row) bool {
		return m.Problem == health.NoLeader || slices.ContainsFunc(rows, func(other health.Row) bool { return other.LinkTo(m.ID) == health.LinkDown })
	})
	for n := range rows {
		if row := &rows[n]; unlinked.Has(row) && len(member.SecureURLs(row.PeerURLs)) == 0 {
			all.Go(func() { row.PeerOnlyTLS = i.askPeerPort(ctx, row.PeerURLs).OnlyTLS })
		}
	}
	all.Wait()
}

func describePeer(c *x509.Certificate, peerURL string) *health.Certificate {
	host, _ := member.HostPort([]string{peerURL})
	return &health.Certificate{
		NotBefore: c.NotBefore, NotAfter: c.NotAfter, OtherName: c.VerifyHostname(host) != nil, Issuer: remote.Excerpt(c.Issuer.String()),
		Doubtful: slices.Equal(c.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}),
		// See SelfCert in client/pkg/transport/linkReader.go.
		AutoTLS: bytes.Equal(c.RawIssuer, c.RawSubject) && slices.Equal(c.Subject.Organization, []string{"etcd"}) && c.Subject.CommonName == "",
	}
}
