package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// The states of a DNS name that was looked up.
const (
	DNSFound    = "found"
	DNSAbsent   = "absent"    // the name doesn't exist or has no SRV record
	DNSFailed   = "failed"    // the name server returned no usable answer
	DNSNearMiss = "near miss" // the name is similar, but a proxy doesn't use it
)

// The states of an SRV record.
const (
	RecordUsed    = "used"
	RecordSkipped = "skipped"
)

// DNSName is a name whose SRV records were looked up.
type DNSName struct {
	Name    string              `json:"name"`
	State   string              `json:"state"` // DNSFound, …
	Reason  string              `json:"reason"`
	Records []SRVRecord         `json:"records"`
	Took    member.Milliseconds `json:"took_ms"`
}

// SRVRecord is an SRV record that was found.
type SRVRecord struct {
	Target    string   `json:"target"` // the host name, without the final dot
	Port      uint16   `json:"port"`
	Priority  uint16   `json:"priority"`
	Weight    uint16   `json:"weight"`
	Addresses []string `json:"addresses"` // the IP addresses of the target
	PeerURL   string   `json:"peer_url"`  // a client URL in the record of a client port; "" if it is skipped
	State     string   `json:"state"`     // RecordUsed or RecordSkipped
	Reason    string   `json:"reason"`    // why it is skipped
}

// clientService is how the names of the records of client ports begin.
const clientService = "_etcd-client"

// LookUpSRV looks up the https and http services of a domain at the same time, and returns the
// https URLs first, as etcd does for a bootstrap (client/pkg/srv/srv.go; server/embed/config.go,
// GetDNSClusterNames). We don't use etcd's function because it doesn't report which records are
// missing, or why. Without usable records of peers, LookUpSRV returns the URLs of client ports.
// If these are missing too, it looks up similar names, to report a misspelt record.
func LookUpSRV(ctx context.Context, domain, suffix string) (names []DNSName, peerURLs []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()

	end := "._tcp." + domain
	if suffix != "" {
		end = "-" + suffix + end
	}
	names = lookUpAll(ctx, []srvQuestion{{"_etcd-server-ssl" + end, "https", ""}, {"_etcd-server" + end, "http", ""}})
	if len(recordURLs(names)) == 0 {
		clients := lookUpAll(ctx, []srvQuestion{{clientService + "-ssl" + end, "https", ""}, {clientService + end, "http", ""}})
		for _, name := range clients {
			if name.State == DNSFound || (name.State == DNSFailed && names[0].State != DNSFailed) {
				names = append(names, name)
			}
		}
	}

	peerURLs = recordURLs(names)
	var failures []string
	for _, name := range names {
		switch name.State {
		case DNSFailed:
			failures = append(failures, name.Name+": "+name.Reason)
		case DNSFound:
			failures = append(failures, fmt.Sprintf("%s: no usable SRV record: %s", name.Name, name.Records[0].Reason))
		}
	}
	switch {
	case len(peerURLs) > 0:
		return names, peerURLs, nil
	case len(failures) > 0:
		return names, nil, errors.New(strings.Join(failures, "; "))
	}

	text := fmt.Sprintf("no SRV records: neither %s nor %s exists", names[0].Name, names[1].Name)
	but := ", but "
	for _, name := range lookUpAll(ctx, nearMisses(domain, suffix, end)) {
		if name.State == DNSNearMiss {
			names = append(names, name)
			text += fmt.Sprintf("%sthere is %s (%s)", but, name.Name, name.Reason)
			but = "; "
		}
	}
	return names, nil, errors.New(text)
}

// HasClientPorts reports whether the URLs from LookUpSRV are client URLs.
func HasClientPorts(names []DNSName) bool {
	return slices.ContainsFunc(names, func(n DNSName) bool { return strings.HasPrefix(n.Name, clientService) })
}

func recordURLs(names []DNSName) (urls []string) {
	for _, name := range names {
		for _, record := range name.Records {
			if record.State == RecordUsed {
				urls = member.AppendNew(urls, record.PeerURL)
			}
		}
	}
	return urls
}

func nearMisses(domain, suffix, end string) []srvQuestion {
	const (
		underscore = "it needs a hyphen between etcd and server"
		noProto    = "it lacks ._tcp"
		noSuffix   = "it lacks the name in --discovery-srv-name"
	)
	withoutProto := strings.Replace(end, "._tcp", "", 1)
	questions := []srvQuestion{
		{"_etcd_server_ssl" + end, "", underscore},
		{"_etcd_server" + end, "", underscore},
		{"_etcd-server-ssl" + withoutProto, "", noProto},
		{"_etcd-server" + withoutProto, "", noProto},
		{"_etcd_client" + end, "", "it needs a hyphen between etcd and client"},
	}
	if suffix != "" {
		for _, service := range []string{"_etcd-server-ssl", "_etcd-server", clientService + "-ssl", clientService} {
			questions = append(questions, srvQuestion{service + "._tcp." + domain, "", noSuffix})
		}
	}
	return questions
}

type srvQuestion struct {
	name   string
	scheme string // the scheme of the URLs that are made from the records
	miss   string // what is wrong with the name, or ""
}

func lookUpAll(ctx context.Context, questions []srvQuestion) []DNSName {
	names := make([]DNSName, len(questions))
	var all sync.WaitGroup
	for i, q := range questions {
		all.Go(func() { names[i] = q.lookUp(ctx) })
	}
	all.Wait()
	return names
}

func (q srvQuestion) lookUp(ctx context.Context) DNSName {
	start := time.Now()
	answer := DNSName{Name: q.name}
	_, records, err := net.DefaultResolver.LookupSRV(ctx, "", "", q.name)
	var dns *net.DNSError
	switch {
	case len(records) > 0 && q.miss != "":
		answer.State, answer.Reason = DNSNearMiss, q.miss
	case len(records) > 0: // if some records are invalid, err is set too
		answer.State, answer.Reason = DNSFound, fmt.Sprintf("%d records", len(records))
	case errors.As(err, &dns) && dns.IsNotFound, err == nil:
		answer.State, answer.Reason = DNSAbsent, "no such SRV record"
	case errors.As(err, &dns) && !dns.IsTimeout: // use only the text, because the field Server may name the wrong server
		answer.State, answer.Reason = DNSFailed, remote.Excerpt(remote.DNSCause(dns))
	default:
		answer.State, answer.Reason = DNSFailed, "no response from the name server in time"
	}

	// The resolver shuffles the records. In a fixed order, the same failure has the same text, and is logged only once.
	slices.SortFunc(records, func(a, b *net.SRV) int {
		return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Target, b.Target), cmp.Compare(a.Port, b.Port))
	})

	answer.Records = make([]SRVRecord, len(records))
	var all sync.WaitGroup
	for i, r := range records {
		answer.Records[i] = SRVRecord{
			Target: strings.TrimSuffix(r.Target, "."), Port: r.Port, Priority: r.Priority, Weight: r.Weight, State: RecordSkipped,
		}
		if answer.State == DNSFound {
			all.Go(func() { answer.Records[i].resolve(ctx, q.scheme) })
		}
	}
	all.Wait()
	answer.Took = member.Milliseconds(time.Since(start))
	return answer
}

// resolve looks up the addresses of the target and sets the peer URL. If either fails, the record
// is skipped.
func (r *SRVRecord) resolve(ctx context.Context, scheme string) {
	peerURL, err := r.peerURL(scheme)
	var addresses []netip.Addr
	if err == nil {
		addresses, err = net.DefaultResolver.LookupNetIP(ctx, "ip", r.Target)
	}
	if err != nil {
		r.Reason = remote.Cause(err)
		return
	}
	r.State, r.PeerURL = RecordUsed, peerURL
	for _, address := range addresses {
		r.Addresses = member.AppendNew(r.Addresses, address.Unmap().String())
	}
	slices.Sort(r.Addresses)
}

func (r *SRVRecord) peerURL(scheme string) (string, error) {
	if r.Target == "" {
		return "", errors.New("its target \".\" means that there is no such service") // RFC 2782
	}
	return member.ParsePeerURL(scheme + "://" + net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
}
