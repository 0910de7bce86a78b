package control

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
	"etcdops/proxy/policy"
)

// Discover searches like a proxy with these sources and client URLs, but changes nothing. It runs in the
// agent, or in a command that has the proxy's flags.
func Discover(ctx context.Context, sources discover.Config, listenURLs []url.URL) (Discovery, error) {
	sources.AskAll, sources.CompareLists, sources.BootstrapWait = true, true, BootstrapWait
	sources.IsQuick = true
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var precedenceOf func(*discover.Resolution) *discover.Precedence
	if !sources.PreferFile { // otherwise, these aren't the proxy's settings
		precedenceOf = discover.TryPrecedence(ctx, sources)
	}
	r, err := discover.Resolve(ctx, sources)
	if err != nil && !errors.Is(err, discover.ErrNoCluster) {
		return Discovery{}, err
	}
	isOwn := policy.IsOwnURL(ctx, listenURLs)
	for i := range r.Clients {
		if c := &r.Clients[i]; c.Used && isOwn(c.URL) { // a proxy doesn't forward requests to itself
			c.Used, c.Why = false, member.WhyOwnAddress
		}
	}
	r.CheckFallbacks(ctx, sources.Inspector(), isOwn)
	d := Discovery{Resolution: r}
	if precedenceOf != nil && r.List().StrayOf == 0 { // otherwise, the operator decides
		d.Precedence = precedenceOf(r)
	}
	if list := r.List(); list.StrayOf != 0 {
		err = &prose.Error{Text: "the proxy refuses requests: " + list.WhyStray()}
	}
	if err != nil {
		d.Failure, _ = errors.AsType[*console.Failure](console.Fail(console.ExitNoCluster, err, cmp.Or(KnownCause(r, err), noClusterHint(&sources, r))))
	}
	return d, nil
}

// PeerSchemeHint is for members that listen with https at peer URLs that are listed with http. They go back first,
// because "member update" needs a quorum. A member needs the TLS files as soon as any other one has switched.
const PeerSchemeHint prose.Text = "go back to http in --listen-peer-urls, keep the TLS files, and restart etcd. " +
	"When all members are healthy and have peer TLS files, switch one at a time: " +
	"run `etcdops etcdctl member update ID --peer-urls https://HOST:PORT`, and then restart that member with https"

// KnownCause returns the hint for a search that has seen why it has failed, or "". No general hint may replace it.
func KnownCause(r *discover.Resolution, err error) prose.Text {
	var wrong *member.WrongClusterError
	var removed *member.OnlyRemovedError
	switch {
	case errors.As(err, &wrong):
		return wrong.Hint("")
	case r.List().StrayOf != 0:
		return "a start with --cluster-id also chooses a cluster, and gives up the other one's writes"
	case errors.As(err, &removed):
		return removed.Hint("")
	case errors.As(err, new(*source.WaitingError)):
		return "start the missing members; to wait for them without a time limit, run: `etcdops proxy start`"
	case errors.Is(r.Explained(), discover.ErrPeerScheme):
		return "on each of those members, " + PeerSchemeHint
	case errors.Is(r.Explained(), discover.ErrOtherAddress):
		return "if the members have new addresses, see `etcdops help new-address`; otherwise, that is another cluster"
	case errors.As(r.Explained(), new(remote.SettingError)):
		return "correct the TLS flags named in the error; if the members' CA was replaced, etcd only loads the new one when it restarts"
	case errors.Is(r.Explained(), discover.ErrOtherPort):
		return "use --initial-cluster for peer URLs (usually port 2380), and --endpoints for client URLs (2379)"
	case slices.ContainsFunc(r.Errors(), remote.HasBadCertificate):
		return "check the dates and the names of the members' certificates"
	case len(r.Errors()) > 0 && !slices.ContainsFunc(r.Errors(), hasRoute):
		return "this machine has no route to these addresses: check them, and connect it to their network; to see its routes: `ip route show table all`"
	}
	return ""
}

// noClusterHint says what to check if the cause is unknown.
func noClusterHint(sources *discover.Config, r *discover.Resolution) prose.Text {
	switch {
	case !sources.NamesCluster():
		return "name the cluster with --initial-cluster, --endpoints, --discovery, --discovery-token or --discovery-srv"
	case slices.ContainsFunc(r.Sources, func(s discover.Source) bool { return s.Registry != nil && len(s.URLs) > 0 }):
		return "check whether a member is listening there; a token only names the first members, so name a present one with --initial-cluster, or use a new token for a new cluster"
	case slices.ContainsFunc(r.Errors(), isLookupTimeout):
		return "check that this machine can reach the name servers in /etc/resolv.conf, also through firewalls and network policies"
	case slices.ContainsFunc(r.Sources, isSilentClusterFile): // these URLs have worked before, as before a power failure
		return "start the members, which may not answer until a quorum runs; if they run, check the network, and whether their URLs have changed"
	case len(r.Peers) > 0:
		return "check the URL, and whether a member is listening there; client URLs (usually port 2379) belong in --endpoints, and peer URLs (2380) in --initial-cluster"
	case sources.DiscoveryURL != "":
		u, _ := source.ParseDiscoveryURL(sources.DiscoveryURL) // the URL has already been checked
		return prose.F("check the token with: `%s`", console.Quote("curl", "-i", u.Redacted()+"/_config/size"))
	case sources.DiscoveryToken != "":
		return prose.F("check the token with: `%s`", console.Quote("etcdctl", "--endpoints", strings.Join(sources.DiscoveryEndpoints, ","),
			"get", "--prefix", "/_etcd/registry/"+sources.DiscoveryToken))
	}
	dig := []string{"dig", "+short"}
	for _, source := range r.Sources {
		for _, name := range source.DNS {
			dig = append(dig, name.Name, "SRV")
		}
	}
	return prose.F("check the records with: `%s`", console.Quote(dig...))
}

func hasRoute(err error) bool { return !errors.Is(err, syscall.ENETUNREACH) }

func isLookupTimeout(err error) bool {
	failure, isLookup := errors.AsType[*net.DNSError](err)
	return isLookup && failure.IsTimeout
}

// isSilentClusterFile reports whether a source is the cluster file, and its members were asked in vain.
func isSilentClusterFile(s discover.Source) bool {
	return s.Name == discover.SourceClusterFile && s.State == discover.SourceFailed && len(s.URLs) > 0
}
