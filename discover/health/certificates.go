package health

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// peerDialTimeout is short, because firewalls often drop what other machines than members send to peer ports.
const peerDialTimeout = time.Second

// readPeerCertificates sets the peer certificates that this machine can see. A server shows its certificate before it
// asks for the client's, so that needs neither a certificate nor a CA.
func (i *Inspector) readPeerCertificates(ctx context.Context, rows Rows) {
	ctx, cancel := context.WithTimeout(ctx, readingTimeout)
	defer cancel()
	d := remote.Dialer{TLS: remote.ForName(i.PeerTLS, ""), DialTimeout: peerDialTimeout, Impatient: true}
	d.TLS.ClientSessionCache = nil // a resumed session has the certificate of its first connection
	var all sync.WaitGroup
	for n := range rows {
		row := &rows[n]
		if row.Problem == NoConnection {
			continue
		}
		all.Go(func() {
			for _, peerURL := range securePeerURLs(row.PeerURLs) {
				answer, _ := d.Get(ctx, peerURL, "/version")
				if c := answer.Certificate; c != nil {
					// See SelfCert in client/pkg/transport/listener.go.
					isAuto := bytes.Equal(c.RawIssuer, c.RawSubject) && slices.Equal(c.Subject.Organization, []string{"etcd"}) && c.Subject.CommonName == ""
					host, _ := member.HostPort([]string{peerURL})
					row.PeerCertificate = &Certificate{NotBefore: c.NotBefore, NotAfter: c.NotAfter, OtherName: c.VerifyHostname(host) != nil, AutoTLS: isAuto}
					return
				}
			}
		})
	}
	all.Wait()
}

// securePeerURLs returns the URLs that use TLS.
func securePeerURLs(urls []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(raw string) bool {
		u, err := member.ParseURL(raw)
		return err != nil || !member.IsSecure(u)
	})
}
