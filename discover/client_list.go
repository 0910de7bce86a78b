package discover

import (
	"context"
	"errors"
	"net/http"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// listMembers gets the member list from one client URL. It needs no quorum. If auth is enabled and no user is set, it
// returns only the cluster ID. If isKnown is set, the caller already knows the cluster, and the returned ID may be 0.
// The call then costs the member half as much, because listMembers doesn't get /version first.
func listMembers(ctx context.Context, a *remote.Access, clientURL, serverName string, isKnown bool) (id member.ClusterID, members []member.Member, answer remote.Response, err error) {
	if a.OnlyTLS && !member.UsesTLS(clientURL) {
		return 0, nil, answer, remote.ErrNoTLS
	}

	var c *clientv3.Client
	dialer := a.Dialer(serverName)
	if isKnown {
		c, err = dialer.Connect(ctx, clientURL)
	} else {
		c, answer, err = dialer.Probe(ctx, clientURL)
	}
	if err != nil {
		return 0, nil, answer, err
	}
	defer func() { dialer.Release(clientURL, &remote.Conn{Client: c, Probed: answer}, err) }()
	if answer.Status == http.StatusServiceUnavailable && strings.Contains(string(answer.Body), "etcdops: ") {
		// The proxies of all releases begin their own errors with this prefix.
		return 0, nil, answer, prose.AlsoWrap(errors.New("it is a proxy that has found no cluster: use the members' own client URLs"), ErrCannotForward)
	}

	listCtx, cancel := context.WithTimeout(ctx, answer.CallsLimit())
	defer cancel()
	list, err := c.MemberList(listCtx, clientv3.WithSerializable())
	if remote.IsDenied(err) {
		var asUser context.Context
		if asUser, err = remote.LogIn(listCtx, c, a.Login); err == nil {
			list, err = c.MemberList(asUser, clientv3.WithSerializable())
		}
	}
	switch {
	case errors.Is(err, remote.ErrNeedsUser) && isKnown:
		return 0, nil, answer, nil
	case errors.Is(err, remote.ErrNeedsUser):
		header, err := remote.Header(listCtx, c)
		return member.ClusterID(header.GetClusterId()), nil, answer, err
	case err != nil && isKnown:
		return listMembers(ctx, a, clientURL, serverName, false) // only the full check returns the cause
	case err != nil:
		if peer, peerErr := getPeer(ctx, dialer, clientURL, "/members"); peerErr == nil && peer.Header.Get(clusterIDHeader) != "" {
			err = prose.AlsoWrap(errors.New("this is a peer URL: use --initial-cluster"), ErrOtherPort)
		} else if answer.Status != 0 && status.Code(err) == codes.Unavailable { // the connection works, so the status is the server's
			err = prose.AlsoWrap(err, ErrCannotForward)
		}
		return 0, nil, answer, err
	}

	id = member.ClusterID(list.Header.GetClusterId())
	return id, member.FromEtcd(id, list.Members), answer, nil
}
