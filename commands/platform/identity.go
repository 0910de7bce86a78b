package platform

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"etcdops/discover"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// This file recognizes a file's member and its cluster in a member list. That something answers at the member's
// address proves nothing: the member may be down, and the file may be from another machine.

// NamesCluster reports whether the file has a URL, a domain or a name that tells its cluster from others.
func (e *Etcd) NamesCluster() bool {
	return e.Err == nil && (e.hasAddress() || e.Name() != "")
}

// hasAddress reports whether the file has a URL or a domain that tells its cluster from others.
func (e *Etcd) hasAddress() bool {
	return len(e.namedURLs()) > 0 || e.values["discovery-srv"].Text != ""
}

// ListsItself reports whether the file's name is in its initial-cluster, which a proxy's isn't.
func (e *Etcd) ListsItself() bool {
	return e.Name() != "" && slices.ContainsFunc(e.urls("initial-cluster"), func(entry string) bool { return strings.HasPrefix(entry, e.Name()+"=") })
}

// Is reports whether the file describes this member.
func (e *Etcd) Is(m member.Member) bool {
	if m.IsElsewhere { // the localhost in its URLs isn't this machine's
		m.PeerURLs, m.ClientURLs = nil, distinctive(m.ClientURLs)
	}
	name, clientURLs := e.values["name"].Text, e.clientURLs()
	if shareURL(distinctive(e.PeerURLs()), m.PeerURLs) || e.wasEditedFor(m) {
		return true
	}
	if len(e.namedURLs()) > 0 {
		clientURLs = distinctive(clientURLs)
	}
	// Members behind a load balancer share a client URL, so that isn't enough.
	return shareURL(clientURLs, m.ClientURLs) && (name == m.Name || (name == "" && shareURL(e.PeerURLs(), m.PeerURLs)))
}

// Member returns the URLs of the file's member.
func (e *Etcd) Member() member.Member {
	return member.Member{PeerURLs: e.PeerURLs(), ClientURLs: e.clientURLs()}
}

// IsAt reports whether the file's member has one of the URLs. That is only enough to choose advice.
func (e *Etcd) IsAt(urls []string) bool {
	return shareURL(slices.Concat(e.PeerURLs(), e.clientURLs()), urls)
}

// wasEditedFor reports whether m is the file's member, but first started before the file had a peer URL, as after the
// installation of a package. etcd keeps its first peer URL, and takes its name and client URLs from each start.
func (e *Etcd) wasEditedFor(m member.Member) bool {
	advertised := e.urls("advertise-client-urls")
	if e.Name() != "" {
		advertised = orDefault(advertised, DefaultClientURL)
	}
	isHere := e.Platform != nil || member.Member{PeerURLs: e.PeerURLs()}.RemoteHost() == ""
	isLocalMember := e.IsMember() && isHere
	return isLocalMember && member.IsStock(m) && cmp.Or(e.Name(), m.Name) == m.Name && member.SamePeerURLs(advertised, m.ClientURLs)
}

// Names reports whether these are the members of the file's cluster. Its own member may have left.
func (e *Etcd) Names(members []member.Member) bool {
	named := e.namedURLs()
	return slices.ContainsFunc(members, func(m member.Member) bool {
		isByName := len(named) == 0 && m.Name != "" && m.Name == e.Name() // its URLs may be in its unit
		return e.Is(m) || isByName || shareURL(named, slices.Concat(m.PeerURLs, m.ClientURLs))
	})
}

// WhyNot implements discover.Description.
func (e *Etcd) WhyNot(url string, members []member.Member) error {
	named := e.namedURLs()
	own := slices.Concat(e.PeerURLs(), e.clientURLs(), dialable(e.urls("endpoints")))
	isOwn := slices.ContainsFunc(own, func(u string) bool { return strings.HasSuffix(strings.ToLower(url), u) }) // u may lack a scheme
	switch namesake := slices.IndexFunc(members, func(m member.Member) bool { return m.Name != "" && m.Name == e.Name() }); {
	case isOwn && !e.IsMember(): // a client uses whatever answers there
		return nil
	case len(named) == 0 && !member.IsDefaultURL(url):
		if isOwn {
			return nil
		}
		return errors.New("the file has no URL that identifies the cluster there; --endpoints would use it")
	case !e.NamesCluster(), e.Names(members), len(members) == 0 && slices.Contains(named, url):
		return nil
	case len(members) == 0:
		return errors.New("it may be another cluster, and shows its members only after a login")
	case namesake >= 0 && e.IsMember():
		err := fmt.Errorf("for %s, the cluster there has the peer URL %s, but the file has %s", e.Name(), strings.Join(members[namesake].PeerURLs, ","), strings.Join(e.PeerURLs(), ","))
		return prose.AlsoWrap(err, discover.ErrOtherAddress)
	}
	return errors.New("the cluster there has none of the file's members")
}

// Name returns the member's name, or "" if that is etcd's default or has a variable.
func (e *Etcd) Name() string {
	if name := e.values["name"].Text; name != "default" && !strings.Contains(name, "$") {
		return name
	}
	return ""
}

// namedURLs returns the URLs that the file's cluster should list, without the default ones and those with a variable.
func (e *Etcd) namedURLs() []string {
	urls := e.urls("initial-advertise-peer-urls", "advertise-client-urls", "endpoints")
	for _, entry := range e.urls("initial-cluster") {
		urls = append(urls, entry[strings.Index(entry, "=")+1:])
	}
	return distinctive(dialable(slices.DeleteFunc(urls, func(u string) bool { return strings.Contains(u, "$") })))
}

func distinctive(urls []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), member.IsDefaultURL)
}

// shareURL reports whether a member lists one of the file's URLs, which are in the form of dialable.
func shareURL(own, listed []string) bool {
	return slices.ContainsFunc(dialable(listed), func(u string) bool { return slices.Contains(own, u) })
}
