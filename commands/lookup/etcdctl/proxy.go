package etcdctl

import (
	"context"
	"maps"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"etcdops/commands/config"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/lookup/local"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// throughProxy returns a connection through this machine's writable proxy for the cluster in answer, if etcdctl can use
// such a proxy with the same credentials as in direct, and as the same user.
func (cmd *command) throughProxy(ctx context.Context, answer *ask.Members, direct Connection) (_ Connection, found bool) {
	// Behind the proxy, members see the proxy's certificate. etcdctl may only go there if that doesn't change its user:
	//  1. it logs in with a password, or
	//  2. it would have used the proxy's certificate anyway, and the proxy passes that user on, or
	//  3. auth is off.
	hasProxysCertificate := answer.HasProxy && direct.Files.Cert != "" && cmd.line.Given["cert"] == ""
	mayLendUser := cmd.line.HasPassword() || hasProxysCertificate

	for _, proxy := range cmd.target.WritableProxies(ctx, answer) {
		for _, listener := range proxy.ListenClientURLs {
			conn := Connection{Endpoint: local.DialURL(listener, proxy.PID, false)}
			if strings.HasPrefix(listener, "unix") && conn.Endpoint != listener { // that path only lasts as long as the process
				continue
			}
			if member.UsesTLS(listener) {
				conn.TLS = direct.TLS
			}

			// The call tests cases 2 and 3. In case 1, it may be forbidden, because it sends no password.
			reply := cmd.askProxy(ctx, conn, mayLendUser)
			isAllowed := cmd.line.HasPassword() || !remote.IsForbidden(reply)
			if isAllowed && member.ClusterID(reply.GetHeader().GetClusterId()) == proxy.ClusterID {
				return conn, true
			}
		}
	}
	return Connection{}, false
}

// askProxy connects as etcdctl would, and returns a member's answer to remote.WatchNothing, or nil unless a proxy
// forwards that call. Without mayLendUser, the call doesn't get the user in the proxy's certificate, so the member
// forbids it if auth is on.
func (cmd *command) askProxy(ctx context.Context, conn Connection, mayLendUser bool) *pb.WatchResponse {
	found := map[string]string{"cacert": conn.Files.CA, "client-cert-file": conn.Files.Cert, "client-key-file": conn.Files.Key}
	own := map[string]string{"cacert": cmd.line.Given["cacert"], "client-cert-file": cmd.line.Given["cert"], "client-key-file": cmd.line.Given["key"]}
	files := config.AgentValues(found, conn.Guard)
	maps.Copy(files, config.AgentValues(own, nil))
	access, err := cmd.ClientTLS(ctx, files)
	if err != nil || (strings.HasPrefix(conn.Endpoint, "unix:") && len(files) > 0) { // with files, etcdctl would speak TLS there
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()
	c, err := remote.Dialer{TLS: access.TLS}.Connect(ctx, conn.Endpoint)
	if err != nil {
		return nil
	}
	defer c.Close()
	if _, isProxy, _ := remote.Identify(ctx, c); !isProxy { // other users aren't told that etcd has replaced the proxy
		return nil
	}
	if !mayLendUser { // this field makes the member ignore the certificate's user
		ctx = metadata.AppendToOutgoingContext(ctx, remote.GatewayField, "*/*")
	}
	reply, _, _ := remote.WatchNothing(ctx, c.ActiveConnection())
	return reply
}
