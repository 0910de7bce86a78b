// Package access decides who may use a client URL in a cluster that requires client certificates. There, a proxy or a
// promoted member must let nobody in whom the members would refuse, unless the operator says so with --open-to.
//
// Fill in a [Policy], and call [Policy.Forbidden]. [Answers.Verdict] decides whether a proxy still serves those URLs.
// [Problem] and [Hint] put the result into words.
package access

import (
	"io/fs"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// The values of --open-to.
const (
	Nobody = "nobody"
	Local  = "local"  // loopback URLs and unix sockets may be open
	Anyone = "anyone" // all URLs may be open
)

// Values lists them.
var Values = []string{Nobody, Local, Anyone}

// Policy describes how a process checks its clients, and whom the operator lets in unchecked.
type Policy struct {
	OpenTo             string      // "" is like Nobody
	ChecksCertificates bool        // URLs with TLS require a client certificate
	SocketMode         fs.FileMode // the mode of unix sockets; 0 leaves it to the umask
}

// Forbidden returns the open URLs that OpenTo doesn't allow. They must serve nobody if the members require a certificate.
func (p Policy) Forbidden(urls ...string) []string {
	return slices.DeleteFunc(p.Open(urls...), func(raw string) bool { return p.OpenTo == Anyone || (p.OpenTo == Local && isLocal(raw)) })
}

// Open returns the URLs that check neither a certificate nor a socket's permissions.
func (p Policy) Open(urls ...string) []string {
	return slices.DeleteFunc(slices.Clone(urls), p.checksClients)
}

func (p Policy) checksClients(raw string) bool {
	u, err := url.Parse(raw)
	if err != nil {
		return false
	}
	network, path := member.Address(u)
	return (p.ChecksCertificates && member.IsSecure(u)) || (network == "unix" && p.restricts(path))
}

// umask is read before any goroutine creates files, because reading it means changing it.
var umask = func() fs.FileMode {
	mask := syscall.Umask(0)
	syscall.Umask(mask)
	return fs.FileMode(mask)
}()

// restricts reports whether some users can't connect to a unix socket at this path, which needn't exist yet. To connect,
// a user needs permission to write to the socket, and to search its directories (unix(7)).
func (p Policy) restricts(socket string) bool {
	const othersWrite, othersSearch = 0o002, 0o001
	if p.SocketMode&othersWrite == 0 && (p.SocketMode != 0 || umask&othersWrite != 0) {
		return true
	}

	dir, _ := filepath.Abs(filepath.Dir(socket))
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && info.Mode()&othersSearch == 0 {
			return true
		}
	}
	return false
}

// isLocal reports whether only this machine can connect to a URL.
func isLocal(raw string) bool {
	u, err := url.Parse(raw)
	if err != nil {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return strings.HasPrefix(u.Scheme, "unix") || strings.EqualFold(u.Hostname(), "localhost") || ip.IsLoopback()
}

// refusalPrefix begins a Problem.
const refusalPrefix = "the cluster requires a client certificate, but "

// Problem says what is wrong with forbidden URLs.
func Problem(forbidden ...string) string {
	return refusalPrefix + "the settings ask for none at " + strings.Join(forbidden, " and ")
}

// IsRefusal reports whether a client's error is a proxy's answer at a forbidden URL.
func IsRefusal(err error) bool { return err != nil && strings.Contains(err.Error(), refusalPrefix) }

// Hint names the three ways to serve the clients of forbidden URLs.
func Hint(forbidden ...string) prose.Text {
	return hint(", use a unix socket (unix:///PATH there, with --unix-socket-mode 0600),", forbidden)
}

// MemberCAStep makes a promoted member require certificates at its https URLs, which its start otherwise closes.
const MemberCAStep prose.Text = "to keep the https URLs for clients with a certificate, name their CA: `etcdops proxy promote --update -- --trusted-ca-file=FILE`"

// HintWithoutSocket is the Hint for a member that can't listen on a unix socket.
func HintWithoutSocket(forbidden ...string) prose.Text { return hint(",", forbidden) }

func hint(socket string, forbidden []string) prose.Text {
	whom := "all local users in with --open-to local"
	if slices.ContainsFunc(forbidden, func(raw string) bool { return !isLocal(raw) }) {
		whom = "in anybody who can connect with --open-to anyone"
	}
	return prose.F("in the proxy's settings, require client certificates (https in --listen-client-urls, with --cert-file, --key-file "+
		"and --trusted-ca-file)%s or let %s; see docs/security.md", socket, whom)
}
