package ports

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// ErrCertificateRefused means that a member doesn't tell this proxy who it is.
var ErrCertificateRefused = errors.New("the member requires another client certificate")

// Identify asks the member for its IDs, which needs neither a quorum nor a user. The result only has URLs if the
// member also shows its list. conf has the client certificate, and may be nil.
func (s MemberSocket) Identify(ctx context.Context, conf *tls.Config) (member.Member, error) {
	dialer := localDialer(conf)
	m, err := identifyAt(ctx, dialer, s.Address)
	if err == nil || errors.Is(err, ErrCertificateRefused) {
		return m, err
	}

	// A port that only serves HTTP names the member in its metrics. The cluster's ID is at another port.
	metrics, err := dialer.Metrics(ctx, 0, "http://"+dialable(s.Address))
	if err != nil {
		metrics, err = dialer.Metrics(ctx, 0, "https://"+dialable(s.Address))
	}
	if err != nil {
		return member.Member{}, err
	}
	errs := []error{errors.New("the member's client port wasn't found")}
	for _, other := range s.holder.others {
		if isUsualPeerPort(other.Port()) || (s.holder.isVague && !isUsualPeerPort(other.Port()+1)) {
			continue // don't bother a port that is probably not etcd's client port
		}
		m, err := identifyAt(ctx, dialer, other)
		if err == nil && m.ID == metrics.Member() {
			return m, nil
		}
		errs = append(errs, err)
	}
	return member.Member{}, errors.Join(errs...)
}

// identifyAt asks a client port, with TLS if it offers that.
func identifyAt(ctx context.Context, dialer remote.Dialer, at netip.AddrPort) (member.Member, error) {
	m, err := askIdentity(ctx, dialer, "https://"+dialable(at))
	switch {
	case err == nil:
		return m, nil
	case remote.RefusesOurCertificate(err):
		return m, ErrCertificateRefused
	}
	return askIdentity(ctx, dialer, "http://"+dialable(at))
}

func askIdentity(ctx context.Context, dialer remote.Dialer, clientURL string) (member.Member, error) {
	c, answer, err := dialer.Probe(ctx, clientURL)
	if err != nil {
		return member.Member{}, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, answer.CallsLimit())
	defer cancel()
	status, err := c.Status(ctx, clientURL) // a learner answers this, too
	header := (*pb.StatusResponse)(status).GetHeader()
	if remote.IsDenied(err) {
		header, err = remote.Header(ctx, c)
	}
	if err != nil {
		return member.Member{}, err
	}
	self := member.Member{ClusterID: member.ClusterID(header.GetClusterId()), ID: member.MemberID(header.GetMemberId())}
	if list, err := c.MemberList(ctx, clientv3.WithSerializable()); err == nil {
		for _, m := range member.FromEtcd(self.ClusterID, list.Members) {
			if m.ID == self.ID {
				return m, nil
			}
		}
	}
	return self, nil
}
