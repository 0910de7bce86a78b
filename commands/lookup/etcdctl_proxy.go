package lookup

import (
	"context"
	"maps"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/control"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// throughProxy returns a connection through this machine's writable proxy for the cluster in answer, if etcdctl can use
// such a proxy with the same credentials as in direct, and as the same user.
func (f Finder) throughProxy(ctx context.Context, used *Target, answer *Members, line *cmdline.Etcdctl, direct Connection) (_ Connection, found bool) {
	// Behind the proxy, members see the proxy's certificate. etcdctl may only go there if that doesn't change its user:
	//  1. it logs in with a password, or
	//  2. it would have used the proxy's certificate anyway, and the proxy passes that user on, or
	//  3. auth is off.
	hasProxysCertificate := used.agent != nil && direct.Files.Cert != "" && line.Given["cert"] == ""
	mayLendUser := line.HasPassword() || hasProxysCertificate

	for _, proxy := range f.writableProxies(ctx, used, answer) {
		for _, listener := range proxy.ListenClientURLs {
			conn := Connection{Endpoint: dialURL(listener, proxy.PID, false)}
			if strings.HasPrefix(listener, "unix") && conn.Endpoint != listener { // that path only lasts as long as the process
				continue
			}
			if isSecure(listener) {
				conn.Files, conn.Guard = direct.Files, direct.Guard
			}

			// The call tests cases 2 and 3. In case 1, it may be forbidden, because it sends no password.
			reply := f.askProxy(ctx, conn, line, mayLendUser)
			isAllowed := line.HasPassword() || !remote.IsForbidden(reply)
			if isAllowed && member.ClusterID(reply.GetHeader().GetClusterId()) == proxy.ClusterID {
				return conn, true
			}
		}
	}
	return Connection{}, false
}

// writableProxies returns the proxies on this machine that accept writes for the cluster in answer.
func (f Finder) writableProxies(ctx context.Context, used *Target, answer *Members) (proxies []control.Registration) {
	agents := []foundAgent{{Registration: used.agent}}
	if used.agent == nil {
		agents = f.search(ctx).proxies
	}
	var chosen identity
	chosen.add(answer)

	for _, a := range agents {
		r := *a.Registration // Ask also sets Forbidden, which would change the target
		r.Ask(ctx)
		isWritable := r.Mode == "on" || (r.Forbidden && r.ReadAnnouncement(ctx) && !r.ReadOnly)
		isSame := used.agent != nil || compare(chosen, identity{id: r.ClusterID}) == same
		if isWritable && isSame && r.ClusterID != 0 { // a release that announces no cluster may not announce ReadOnly either
			proxies = append(proxies, r)
		}
	}
	return proxies
}

// askProxy connects as etcdctl would, and returns a member's answer to remote.WatchNothing, or nil unless a proxy
// forwards that call. Without mayLendUser, the call doesn't get the user in the proxy's certificate, so the member
// forbids it if auth is on.
func (f Finder) askProxy(ctx context.Context, conn Connection, line *cmdline.Etcdctl, mayLendUser bool) *pb.WatchResponse {
	found := map[string]string{"cacert": conn.Files.CA, "client-cert-file": conn.Files.Cert, "client-key-file": conn.Files.Key}
	own := map[string]string{"cacert": line.Given["cacert"], "client-cert-file": line.Given["cert"], "client-key-file": line.Given["key"]}
	files := config.AgentValues(found, conn.Guard)
	maps.Copy(files, config.AgentValues(own, nil))
	access, err := f.clientTLS(ctx, files)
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
