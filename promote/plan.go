package promote

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

// Request is a requested promotion.
type Request struct {
	Name                string   `json:"name"`
	PeerURLs            []string `json:"peer_urls"`             // where the other members connect
	ListenPeerURLs      []string `json:"listen_peer_urls"`      // empty = derived from PeerURLs
	AdvertiseClientURLs []string `json:"advertise_client_urls"` // empty = the proxy's URLs that other machines can reach
	Etcd                string   `json:"etcd"`                  // see etcd.Find
	EtcdFlags           []string `json:"etcd_flags"`            // additional flags
	AddOnly             bool     `json:"add_only,omitempty"`    // only add the member to the cluster; the operator starts etcd
	Replace             string   `json:"replace,omitempty"`     // name or ID of a member to remove
	Demote              bool     `json:"demote,omitempty"`      // make the member a proxy again; the other fields are unused
	Update              bool     `json:"update,omitempty"`      // change the settings of the member; empty fields stay as they are

	Hosts Hosts `json:"hosts,omitempty"` // set by the preflight: see Promoter.LookUpHosts
	// PeerAddresses are where the other members arrive if a peer URL has a name: see FindPeerAddresses.
	PeerAddresses []string `json:"-"`
}

// Lacks names the values that are required to plan a promotion, but are missing from the request.
func (r *Request) Lacks() (values []string) {
	if r.Name == "" {
		values = append(values, "a name")
	}
	if len(r.PeerURLs) == 0 {
		values = append(values, "a peer URL")
	}
	return values
}

// Plan describes what a promotion will do. It is the first line of the journal, as JSON.
type Plan struct {
	Request
	DataDir   string           `json:"data_dir"`
	ClusterID member.ClusterID `json:"cluster_id"`
	// MoreClientURLs are the URLs that the member listens on in addition to the proxy's client
	// URLs.
	MoreClientURLs []string    `json:"more_client_urls,omitempty"`
	WALDir         string      `json:"wal_dir,omitempty"` // the directory of the member's log, if it is outside of DataDir
	Binary         etcd.Binary `json:"binary"`
	Old            *Old        `json:"old,omitempty"`      // the member to remove; nil if there is none
	Leftover       bool        `json:"leftover,omitempty"` // an earlier, failed join left a directory "member" behind
	Stamp          string      `json:"stamp"`              // part of the names of renamed directories

	// Inherited are settings of the other members. They apply unless the service or a flag has a value.
	Inherited map[string]string `json:"inherited,omitempty"`
	// ProposedFlags would make the member take the user from a client's certificate, as other members were seen to do.
	// They are never used unasked, because they change who is root.
	ProposedFlags []string `json:"proposed_flags,omitempty"`
	// OthersRequireCertificates reports whether another member asked for a client certificate when that was last seen. It is
	// nil in a journal up to 1.3.0, unless it is true.
	OthersRequireCertificates *bool    `json:"others_require_certificates,omitempty"`
	LastPeerURLs              []string `json:"last_peer_urls,omitempty"` // see storePeerURLs
	// ListenPeerURLsFrom is fromName or fromOperator, or "" if neither is known to apply: see peer_urls.go.
	ListenPeerURLsFrom string `json:"listen_peer_urls_from,omitempty"`
	// The next two fields are empty in a journal up to 2.0.0. Clients may reach such a member at any address, and by any name.
	AvoidsWildcard bool     `json:"avoids_wildcard,omitempty"` // a name in a client URL doesn't open all addresses: see moreClientURLs
	LoopbackNames  []string `json:"loopback_names,omitempty"`  // see hostWhitelist; each start reads them again
	// ServiceSettings are the service's own values of the settings that the plan overrides, as they were
	// when the plan was made. A service setting that has changed since then overrides the plan.
	ServiceSettings map[string]string `json:"service_settings,omitempty"`
	ServiceEtcd     string            `json:"service_etcd,omitempty"` // the last value of Promoter.Etcd; a new one replaces Etcd
	Outside         *Outside          `json:"outside,omitempty"`      // set if 0.1.0 began the promotion, until the agent starts etcd
}

// Old is a member that the new member replaces.
type Old struct {
	ID     member.MemberID `json:"id"`
	Name   string          `json:"name"`
	Status string          `json:"status"` // when the plan was made: see member.Healthy
}

// IsLost reports whether there is a member to remove that wasn't healthy when the plan was made.
func (o *Old) IsLost() bool { return o != nil && o.Status != member.Healthy }

// Plan returns what a promotion will do. Package preflight checks it.
func (p *Promoter) Plan(r Request, binary etcd.Binary, members []health.Row) *Plan {
	from := originOf(r.ListenPeerURLs)
	if len(r.ListenPeerURLs) == 0 {
		r.ListenPeerURLs = listenURLs(r.PeerURLs)
	}
	if len(r.AdvertiseClientURLs) == 0 {
		r.AdvertiseClientURLs = slices.DeleteFunc(slices.Clone(p.ClientURLs), func(raw string) bool {
			return !IsReachable(raw, members) || slices.Contains(p.HTTPURLs(&Plan{Request: r}), raw)
		})
	}

	_, noLeftover := os.Lstat(filepath.Join(p.DataDir, etcd.MemberDir))
	var old *Old
	// etcdctl prints IDs without leading zeros. A name can imitate an ID.
	id := fmt.Sprintf("%016s", strings.ToLower(r.Replace))
	isID := slices.ContainsFunc(members, func(m health.Row) bool { return m.ID.String() == id })
	for _, m := range members {
		isCandidate := r.Replace != "" && m.ID != 0
		if isCandidate && (id == m.ID.String() || (r.Replace == m.Name && !isID)) {
			old = &Old{m.ID, m.Name, m.Status}
		}
	}

	plan := Plan{
		Leftover: noLeftover == nil, Old: old,
		Request: r, DataDir: p.DataDir, WALDir: p.Settings["wal-dir"], Binary: binary, Stamp: etcd.Stamp(),
		ClusterID: p.Follower.Last().ClusterID,

		ListenPeerURLsFrom: from, AvoidsWildcard: true, LoopbackNames: loopbackNames(hostsFile),
		OthersRequireCertificates: new(slices.ContainsFunc(members, func(m health.Row) bool { return m.WantsCertificate && m.Answers() })),
	}
	plan.MoreClientURLs = moreClientURLs(p.ClientURLs, &plan)
	return new(p.narrowPeerURLs(plan))
}

// MoreClientURLs returns the URLs at which the member listens for clients, but the proxy doesn't.
func (p *Promoter) MoreClientURLs(plan *Plan) []string {
	proxyURLs := plan.Hosts.resolve(p.ClientURLs)
	more := slices.DeleteFunc(slices.Clone(plan.MoreClientURLs), func(raw string) bool { return anyCovers(proxyURLs, raw) })
	return append(more, without(p.HTTPURLs(plan), p.ClientURLs)...)
}

// HTTPURLs returns the member's --listen-client-http-urls. If there are any, only these serve HTTP.
func (p *Promoter) HTTPURLs(plan *Plan) []string {
	return splitList(p.givenSettings(plan)[httpURLsFlag])
}

// MetricsURLs returns the member's --listen-metrics-urls.
func (p *Promoter) MetricsURLs(plan *Plan) []string {
	return splitList(p.MemberSettings(plan)["listen-metrics-urls"])
}

// GRPCURLs returns the member's --listen-client-urls. Like HTTPURLs and ListenURLs, it includes those that stay closed.
func (p *Promoter) GRPCURLs(plan *Plan) []string {
	return plan.Hosts.resolve(without(slices.Concat(p.ClientURLs, p.MoreClientURLs(plan)), p.HTTPURLs(plan)))
}

// ListenURLs returns all URLs at which the member listens for clients.
func (p *Promoter) ListenURLs(plan *Plan) []string {
	return slices.Concat(p.GRPCURLs(plan), p.HTTPURLs(plan))
}

const httpURLsFlag = "listen-client-http-urls"

// Program returns the etcd to run.
func (p *Plan) Program() etcd.Binary {
	binary := p.Binary
	if self, err := os.Executable(); p.Etcd == etcd.Embedded && err == nil { // this program may have been moved since the plan was made
		binary.Path = self
	}
	return binary
}

// EtcdPath returns the argument with which etcd.Find finds the member's etcd. Its version may have changed since the plan.
func (p *Plan) EtcdPath() string {
	if p.Etcd == etcd.Embedded {
		return etcd.Embedded
	}
	return p.Binary.Path
}

// renamed returns the name that a directory in the data directory has during the promotion.
func (p *Plan) renamed(dir string) string { return dir + "." + p.Stamp }

// Variables returns all settings of the new member, including the flags after --, so etcd needs nothing else.
// The first ones are the same as in the output of "etcdctl member add". Unset lists the variables that would
// make etcd start as a proxy, use a discovery service, or read a file instead, and those that would give its JSON gateway
// the proxy's certificate.
func (p *Promoter) Variables(plan *Plan, initialCluster string) Variables {
	list := func(urls []string) string { return strings.Join(urls, ",") }
	v := Variables{
		Set: []string{
			"ETCD_NAME=" + plan.Name,
			"ETCD_INITIAL_CLUSTER=" + initialCluster,
			"ETCD_INITIAL_ADVERTISE_PEER_URLS=" + list(plan.PeerURLs),
			"ETCD_INITIAL_CLUSTER_STATE=existing",
			"ETCD_LISTEN_PEER_URLS=" + list(plan.ListenPeerURLs),
			"ETCD_LISTEN_CLIENT_URLS=" + list(without(p.GRPCURLs(plan), p.closedURLs(plan))),
			"ETCD_ADVERTISE_CLIENT_URLS=" + list(plan.AdvertiseClientURLs),
			"ETCD_DATA_DIR=" + plan.DataDir,
		},
		Unset: []string{"ETCD_PROXY", "ETCD_DISCOVERY", "ETCD_DISCOVERY_SRV", "ETCD_DISCOVERY_TOKEN", "ETCD_DISCOVERY_ENDPOINTS"},
	}

	if plan.WALDir != "" {
		v.Set = append(v.Set, "ETCD_WAL_DIR="+plan.WALDir)
	}
	settings := p.MemberSettings(plan)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		v.Set = append(v.Set, etcd.Variable(name)+"="+settings[name])
	}

	for name := range p.Settings {
		if isForProxies(name) || name == "initial-cluster-token" || name == "config-file" {
			v.Unset = append(v.Unset, etcd.Variable(name))
		}
	}
	if p.TLS[gatewayCertFlag] != "" && settings[gatewayCertFlag] == "" {
		v.Unset = append(v.Unset, etcd.Variable(gatewayCertFlag), etcd.Variable(gatewayKeyFlag))
	}
	slices.Sort(v.Unset)
	v.Unset = slices.Compact(v.Unset)
	return v
}

func isForProxies(name string) bool {
	return strings.HasPrefix(name, "proxy") || strings.HasPrefix(name, "discovery")
}

// MemberSettings returns the settings that the member really gets, apart from those in NotForMembers.
func (p *Promoter) MemberSettings(plan *Plan) map[string]string {
	settings := p.givenSettings(plan)

	// With the CA, a forbidden https URL needn't be closed, and still serves the clients that have a certificate.
	ca := cmp.Or(settings["trusted-ca-file"], p.Settings["trusted-ca-file"])
	if ca != "" && slices.ContainsFunc(p.ForbiddenURLs(plan), IsSecure) {
		settings["trusted-ca-file"] = ca
	}

	if names := p.hostWhitelist(plan, settings); names != "" && settings[hostWhitelistFlag] == "" {
		settings[hostWhitelistFlag] = names
	}

	// By default, etcd lets every web page read its answers. It has no value for "none", but serves no pages itself.
	own := slices.DeleteFunc(slices.Clone(plan.PeerURLs), func(raw string) bool { return Port(raw) == "" })
	if settings["cors"] == "" && len(own) > 0 {
		settings["cors"] = own[0]
	}
	return settings
}

// givenSettings returns the member's settings as the operator has given them. The flags after -- override the service's
// settings, which in turn override the inherited settings.
func (p *Promoter) givenSettings(plan *Plan) map[string]string {
	settings := map[string]string{}
	maps.Copy(settings, plan.Inherited)
	for name, value := range p.Settings {
		isSetForMember := value != "" && !NotForMembers[name] && !isForProxies(name)
		if isSetForMember && (value != "0" || settings[name] == "") { // 0 means etcd's default
			settings[name] = value
		}
	}
	maps.Copy(settings, etcd.FlagValues(plan.EtcdFlags))
	// With --trusted-ca-file, a member requires client certificates even if --client-cert-auth is
	// false (ServerConfig in client/pkg/transport/listener.go).
	if auth, err := strconv.ParseBool(settings["client-cert-auth"]); err == nil && !auth && !etcd.HasFlag(plan.EtcdFlags, "trusted-ca-file") {
		delete(settings, "trusted-ca-file")
	}
	return settings
}

// NotForMembers lists the settings that can't be copied from the proxy or set in EtcdFlags, because
// the promotion sets them, or because etcd wouldn't run as this member with them.
var NotForMembers = map[string]bool{
	"name": true, "data-dir": true, "wal-dir": true, "config-file": true, "initial-cluster": true, "initial-cluster-state": true,
	"initial-cluster-token": true, "initial-advertise-peer-urls": true, "listen-client-urls": true, "listen-peer-urls": true,
	"advertise-client-urls": true, "socket-reuse-port": true, "socket-reuse-address": true, "force-new-cluster": true,
	"version": true,
}
