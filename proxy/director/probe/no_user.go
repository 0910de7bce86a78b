package probe

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// tryGatewayField asks a member that has refused policy.NoUser again, with remote.GatewayField instead. Only the error for
// a missing user shows that the field takes effect at this address.
//
// If the member accepts that watch, either its auth is off, or a gateway has removed the field and the certificate's
// user is accepted. The first is only possible for an old member: a newer one ignores tokens while its auth is off.
func (c *conn) tryGatewayField(ctx context.Context) (isAuthOff bool, noUserAt string) {
	sent, _ := metadata.FromOutgoingContext(ctx)
	sent = sent.Copy()
	sent.Delete(rpctypes.TokenFieldNameGRPC)
	sent.Set(remote.GatewayField, "*/*")
	ctx = metadata.NewOutgoingContext(ctx, sent)

	answer, _, err := remote.WatchNothing(ctx, c.client)
	if answer.GetCancelReason() == rpctypes.ErrGRPCUserEmpty.Error() {
		return false, c.socket.RemoteAddr().String()
	}
	isAccepted := err == nil && !remote.IsForbidden(answer)
	return isAccepted && checksTokensWithoutAuth(c.askVersion(ctx)), ""
}

// askVersion returns the member's version, or "" if the member doesn't tell. An answer or a refusal lasts as long as
// the connection.
func (c *conn) askVersion(ctx context.Context) string {
	if known := c.version.Load(); known != nil {
		return *known
	}
	answer, err := etcdserverpb.NewMaintenanceClient(c.client).Status(ctx, &etcdserverpb.StatusRequest{})
	if ctx.Err() == nil && status.Code(err) != codes.Unavailable {
		c.version.Store(new(answer.GetVersion()))
	}
	return answer.GetVersion()
}

// checksTokensWithoutAuth reports whether a version of etcd is known to refuse a token while auth is off, as those
// before 3.4.28 and 3.5.10 do (server/auth/store.go, AuthInfoFromCtx).
func checksTokensWithoutAuth(version string) bool {
	return member.IsVersionIn(version, "3.0", "3.4.28") || member.IsVersionIn(version, "3.5", "3.5.10")
}

// certName returns the common name in our certificate, or "".
func (t *Target) certName() string {
	if !t.HidesUser() {
		return ""
	}
	return t.Options.TLS.Load().Certificates[0].Leaf.Subject.CommonName
}

// hasRole reports whether a user exists, and has a role. It reads the list first, because members log the error for an
// unknown user. If auth has been enabled meanwhile, the calls run as that user, and only root may make them.
func (c *conn) hasRole(ctx context.Context, name string) (bool, error) {
	auth, ctx := etcdserverpb.NewAuthClient(c.client), c.mark(ctx)
	list, err := auth.UserList(ctx, &etcdserverpb.AuthUserListRequest{})
	if !slices.Contains(list.GetUsers(), name) {
		return errors.Is(rpctypes.Error(err), rpctypes.ErrPermissionDenied), err
	}
	user, err := auth.UserGet(ctx, &etcdserverpb.AuthUserGetRequest{Name: name})
	return len(user.GetRoles()) > 0, err
}
