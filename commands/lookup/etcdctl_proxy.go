package lookup

import (
	"context"
	"maps"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// throughProxy returns a connection through this machine's writable proxy for the cluster in answer, if etcdctl can use
// such a proxy with the same credentials as in direct, and as the same user.
func (f Finder) throughProxy(ctx context.Context, used *Target, answer *Members, line *cmdline.Etcdctl, direct Connection) (_ Connection, found bool) {
	agents := []foundAgent{{Registration: used.agent}}
	if used.agent == nil {
		agents = f.search(ctx).proxies
	}
	hasProxysCertificate := used.agent != nil && direct.Files.Cert != "" && line.Given["cert"] == ""
	var chosen identity
	chosen.add(answer)

	for _, a := range agents {
		r := *a.Registration // Ask also sets Forbidden, which would change the target
		r.Ask(ctx)
		isWritable := r.Mode == "on" || (r.Forbidden && r.ReadAnnouncement(ctx) && !r.ReadOnly)
		isSame := used.agent != nil || compare(chosen, identity{id: r.ClusterID}) == same
		if !isWritable || !isSame || r.ClusterID == 0 { // a release that announces no cluster may not announce ReadOnly either
			continue
		}

		for _, listener := range r.ListenClientURLs {
			conn := Connection{Endpoint: dialURL(listener, r.PID, false)}
			if strings.HasPrefix(listener, "unix") && conn.Endpoint != listener { // that path only lasts as long as the process
				continue
			}
			if isSecure(listener) {
				conn.Files, conn.Guard = direct.Files, direct.Guard
			}

			reply := f.askProxy(ctx, conn, line, line.HasPassword() || hasProxysCertificate)
			if member.ClusterID(reply.GetHeader().GetClusterId()) == r.ClusterID && (line.HasPassword() || !remote.IsForbidden(reply)) {
				return conn, true
			}
		}
	}
	return Connection{}, false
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
	if !mayLendUser {
		ctx = metadata.AppendToOutgoingContext(ctx, remote.GatewayField, "*/*")
	}
	reply, _, _ := remote.WatchNothing(ctx, c.ActiveConnection())
	return reply
}
