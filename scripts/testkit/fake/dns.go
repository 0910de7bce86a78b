package fake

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

// DNS is a name server without a network.
type DNS struct {
	resolver *net.Resolver
	mu       sync.Mutex
	Zone     map[string][]dns.RR // by lower-case name and type
	Fails    map[string]bool     // names answered with SERVFAIL
	Silent   bool                // it never responds
}

// NewDNS serves records in the format of zone files: "a.example.test. 1 IN A 10.0.0.1".
func NewDNS(t *testing.T, records ...string) *DNS {
	t.Helper()
	d := &DNS{Zone: Zone(t, records), Fails: map[string]bool{}}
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

// Zone parses records for DNS.Zone.
func Zone(t *testing.T, records []string) map[string][]dns.RR {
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

// Use makes d the name server of this process until the test ends.
func (d *DNS) Use(t *testing.T) *DNS {
	t.Helper()
	system := net.DefaultResolver
	net.DefaultResolver = d.resolver
	t.Cleanup(func() { net.DefaultResolver = system })
	return d
}

// Set calls a function that changes the fields.
func (d *DNS) Set(change func(*DNS)) *DNS {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d)
	return d
}

func zoneKey(name string, kind uint16) string {
	return strings.ToLower(name) + " " + dns.TypeToString[kind]
}

func (d *DNS) serve(conn *dns.Conn) {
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

func (d *DNS) answer(query *dns.Msg) *dns.Msg {
	d.mu.Lock()
	defer d.mu.Unlock()
	question := query.Question[0]
	if d.Silent {
		return nil
	}
	answer := new(dns.Msg).SetReply(query)
	answer.Answer = d.Zone[zoneKey(question.Name, question.Qtype)]
	switch {
	case d.Fails[question.Name]:
		answer.Rcode = dns.RcodeServerFailure
	case len(answer.Answer) == 0 && !d.has(question.Name):
		answer.Rcode = dns.RcodeNameError
	}
	return answer
}

func (d *DNS) has(name string) bool {
	for key := range d.Zone {
		if strings.HasPrefix(key, strings.ToLower(name)+" ") {
			return true
		}
	}
	return false
}

// Trusting returns the settings for a client of a server with TLS.
func Trusting(server *httptest.Server) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	return &tls.Config{RootCAs: roots}
}
