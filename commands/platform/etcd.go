package platform

import (
	"cmp"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
)

// The URLs of an etcd without settings.
const (
	DefaultClientURL = "http://localhost:2379"
	DefaultPeerURL   = "http://localhost:2380"
)

// Etcd is what a file says about a member on this machine, or about the cluster of a client.
type Etcd struct {
	Path     string
	Platform *Platform // nil if it is unknown
	IsYAML   bool      // it is in the format of a proxy's config file
	Err      error     // why the file can't be used, with an exit code and a hint

	// ConfigFile is the config file in which the operator keeps the settings, or "". With it, etcd ignores all other
	// flags and variables. It is Path, or the file that a flag or a variable there names.
	ConfigFile string

	Image      string // the image of etcd's container; "" unless the file is a manifest
	RunsAsRoot bool   // the file is a manifest that names no user

	IsOverridden bool // Config was given other settings too
	HasOtherURLs bool // one of those is a flag that replaces the file's URLs

	// Guard is for the TLS files. It is nil if the operator has named the file.
	Guard *config.Guard

	values   config.Values
	isClient bool
}

// Flag returns what selects this file in a command.
func (e *Etcd) Flag() string { return console.Quote("--"+config.FileFlag, e.Path) }

// IsNamed reports whether the operator has named the file.
func (e *Etcd) IsNamed() bool { return e.Guard == nil }

// IsMember reports whether the file has the settings of a member, rather than those of a proxy or a client.
func (e *Etcd) IsMember() bool {
	dataDir := e.values["data-dir"].Text
	isProxy := cmp.Or(e.values["proxy"].Text, "off") != "off" || (dataDir != "" && datadir.Exists(filepath.Join(dataDir, datadir.ProxyDir)))
	hasOwnURLs := len(e.urls("advertise-client-urls", "initial-advertise-peer-urls", "listen-peer-urls")) > 0
	hasData := dataDir != "" && datadir.Exists(filepath.Join(dataDir, datadir.MemberDir)) && !e.IsOurs()
	if e.Err != nil || e.isClient || isProxy {
		return false
	}
	return hasOwnURLs || hasData || (e.Platform != nil && !e.IsYAML)
}

// PeerURLs returns where this machine reaches the member's peer port. There are none unless IsMember.
func (e *Etcd) PeerURLs() []string {
	if !e.IsMember() {
		return nil
	}
	urls := e.AdvertisedPeerURLs()
	if len(urls) == 0 { // k3s has neither after a restart
		urls = e.urls("listen-peer-urls")
	}
	return dialable(orDefault(urls, DefaultPeerURL))
}

// AdvertisedPeerURLs returns the peer URLs for the member's first start. There may be duplicates.
func (e *Etcd) AdvertisedPeerURLs() []string {
	urls := e.urls("initial-advertise-peer-urls")
	for _, entry := range config.SplitList(e.values["initial-cluster"].Text) {
		if name, u, found := strings.Cut(entry, "="); found && name == e.values["name"].Text {
			urls = append(urls, u)
		}
	}
	return urls
}

// IsEmpty reports whether the file has no settings. A package leaves such a file, whether its etcd is used or not.
func (e *Etcd) IsEmpty() bool { return e.Err == nil && len(e.values) == 0 }

// IsOurs reports whether the file belongs to etcdops, because of its directory or its data directory.
func (e *Etcd) IsOurs() bool {
	path, _ := filepath.Abs(e.Path)
	dataDir := e.values["data-dir"].Text
	return filepath.Dir(path) == "/etc/etcdops" || (dataDir != "" && datadir.Exists(filepath.Join(dataDir, datadir.StateDir)))
}

// IsStock reports whether the member has etcd's default peer URL, as after the installation of a package.
func (e *Etcd) IsStock() bool { return slices.Equal(e.PeerURLs(), []string{DefaultPeerURL}) }

// NamesOthers reports whether the file says where to find other members than this machine's.
func (e *Etcd) NamesOthers() bool {
	return !e.IsMember() || e.values["discovery-srv"].Text != "" || len(e.urls("initial-cluster")) > len(e.PeerURLs())
}

func (e *Etcd) clientURLs() []string {
	if !e.IsMember() {
		return nil
	}
	return dialable(slices.Concat(e.urls("advertise-client-urls"), e.ListenURLs()))
}

// ListenURLs returns the member's --listen-client-urls.
func (e *Etcd) ListenURLs() []string {
	return orDefault(e.urls("listen-client-urls"), DefaultClientURL)
}

// SharesPorts reports whether the member can start while a proxy listens at its port, as with k3s.
func (e *Etcd) SharesPorts() bool {
	isOn, _ := strconv.ParseBool(e.values["socket-reuse-port"].Text)
	return isOn
}

// ForcedBy says where the file turns force-new-cluster on, or is "".
func (e *Etcd) ForcedBy() string { return e.values.ForcedBy() }

// ListenPeerURLs returns the member's --listen-peer-urls or, if the file has none, its peer URLs.
func (e *Etcd) ListenPeerURLs() []string {
	if urls := e.urls("listen-peer-urls"); len(urls) > 0 {
		return urls
	}
	return e.PeerURLs()
}

// MetricsURLs returns where the member serves /metrics, apart from its client URLs.
func (e *Etcd) MetricsURLs() []string {
	return dialable(e.urls("listen-metrics-urls", "listen-client-http-urls"))
}

func (e *Etcd) urls(names ...string) (urls []string) {
	for _, name := range names {
		urls = append(urls, config.SplitList(e.values[name].Text)...)
	}
	return urls
}

func orDefault(urls []string, other string) []string {
	if len(urls) == 0 {
		return []string{other}
	}
	return urls
}

// maxURLs is far more than a member has.
const maxURLs = 100

// dialable returns each URL once, with loopback in place of a wildcard. It leaves out unix sockets, whose paths
// depend on etcd's working directory.
func dialable(urls []string) (found []string) {
	for _, raw := range urls[:min(len(urls), maxURLs)] {
		raw = strings.TrimSuffix(strings.ToLower(raw), "/")
		if u, err := url.Parse(raw); err == nil && net.ParseIP(u.Hostname()).IsUnspecified() {
			raw = u.Scheme + "://127.0.0.1:" + u.Port()
		}
		if !strings.HasPrefix(raw, "unix") && !slices.Contains(found, raw) {
			found = append(found, raw)
		}
	}
	return found
}
