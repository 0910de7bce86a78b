package discover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
)

type fakeDNS struct {
	resolver *net.Resolver
	mu       sync.Mutex
	zone     map[string][]dns.RR // by lower-case name and type
	fails    map[string]bool     // names answered with SERVFAIL
	silent   bool                // it never responds
}

// newDNS serves records in the format of zone files: "a.example.test. 1 IN A 10.0.0.1".
func newDNS(t *testing.T, records ...string) *fakeDNS {
	t.Helper()
	d := &fakeDNS{zone: zoneOf(t, records), fails: map[string]bool{}}
	d.resolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		conn, theirs := net.Pipe()
		go d.serve(&dns.Conn{Conn: theirs})
		return conn, nil
	}}
	// The first lookup creates channels that package net reuses, so it must happen outside of a
	// synctest bubble.
	_, _ = d.resolver.LookupHost(t.Context(), "first.test")
	return d
}

func zoneOf(t *testing.T, records []string) map[string][]dns.RR {
	t.Helper()
	zone := map[string][]dns.RR{}
	for _, record := range records {
		rr, err := dns.NewRR(record)
		if err != nil {
			t.Fatal(err)
		}
		key := zoneKey(rr.Header().Name, rr.Header().Rrtype)
		zone[key] = append(zone[key], rr)
	}
	return zone
}

// use makes d the name server of this process until the test ends.
func (d *fakeDNS) use(t *testing.T) *fakeDNS {
	t.Helper()
	system := net.DefaultResolver
	net.DefaultResolver = d.resolver
	t.Cleanup(func() { net.DefaultResolver = system })
	return d
}

func (d *fakeDNS) set(change func(*fakeDNS)) *fakeDNS {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d)
	return d
}

func zoneKey(name string, kind uint16) string {
	return strings.ToLower(name) + " " + dns.TypeToString[kind]
}

func (d *fakeDNS) serve(conn *dns.Conn) {
	for {
		query, err := conn.ReadMsg()
		if err != nil {
			return // the client has closed the connection
		}
		if answer := d.answer(query); answer != nil {
			_ = conn.WriteMsg(answer)
		}
	}
}

func (d *fakeDNS) answer(query *dns.Msg) *dns.Msg {
	d.mu.Lock()
	defer d.mu.Unlock()
	question := query.Question[0]
	if d.silent {
		return nil
	}
	answer := new(dns.Msg).SetReply(query)
	answer.Answer = d.zone[zoneKey(question.Name, question.Qtype)]
	switch {
	case d.fails[question.Name]:
		answer.Rcode = dns.RcodeServerFailure
	case len(answer.Answer) == 0 && !d.has(question.Name):
		answer.Rcode = dns.RcodeNameError
	}
	return answer
}

func (d *fakeDNS) has(name string) bool {
	for key := range d.zone {
		if strings.HasPrefix(key, strings.ToLower(name)+" ") {
			return true
		}
	}
	return false
}

func trusting(server *httptest.Server) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	return &tls.Config{RootCAs: roots}
}
