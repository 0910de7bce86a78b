package agent

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/commands/config"
	"etcdops/discover/userfile"
	"etcdops/proxy/admin"
)

const day = 24 * time.Hour

var today = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// keyOf derives a key from a name, so that a renewed certificate has the same key.
func keyOf(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// issue returns a certificate with this lifetime, of which some days are left. A name may end in "#" and a word, which
// changes the key but not the subject.
func issue(t *testing.T, name, issuer string, lifetime time.Duration, daysLeft int) *x509.Certificate {
	t.Helper()
	subject := func(name string) pkix.Name { return pkix.Name{CommonName: strings.Split(name, "#")[0]} }
	end := today.Add(time.Duration(daysLeft) * day)
	template := &x509.Certificate{Subject: subject(name), NotBefore: end.Add(-lifetime), NotAfter: end, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: subject(issuer)}, keyOf(name).Public(), keyOf(issuer))
	if err != nil {
		t.Fatal(err)
	}
	return userfile.ParseBundle("", [][]byte{der}).Certificates[0]
}

func TestDependencies(t *testing.T) {
	cert := func(name, issuer string, daysLeft int) *x509.Certificate {
		return issue(t, name, issuer, 1000*day, daysLeft)
	}
	file := func(path string, list ...*x509.Certificate) userfile.Bundle {
		return userfile.Bundle{Path: path, Certificates: list}
	}
	old, fresh, expired := cert("old", "old", 5), cert("new", "new", 900), cert("old", "old", -1)
	fromOld, fromNew, middle := cert("leaf", "old", 300), cert("leaf", "new", 300), cert("middle", "new", 7)

	type uses = map[string][]userfile.TLSFiles
	members := func(own, trusted userfile.Bundle) uses { return uses{config.Members: {{Own: own, Trusted: trusted}}} }
	for _, tc := range []struct {
		name      string
		files     uses
		presented []*x509.Certificate
		want      string // use, file, subject and the days left of each
	}{
		{"no TLS", members(file(""), file("")), nil, ""},
		{"used CA in a bundle", members(file("/c", fromOld), file("/ca", fresh, old)), nil, "members /ca old 5, members /c leaf 300"},
		{"unused CA in a bundle", members(file("/c", fromNew), file("/ca", old, fresh)), nil, "members /c leaf 300, members /ca new 900"},
		{"expired CA", members(file("/c", fromOld), file("/ca", fresh, expired)), nil, "members /ca old -1, members /c leaf 300"},
		{"CA renewed with its key", members(file("/c", fromOld), file("/ca", old, cert("old", "old", 800))), nil, "members /c leaf 300, members /ca old 800"},
		{"CA with the same name and another key", members(file("/c", fromOld), file("/ca", cert("old#2", "old#2", 800), old)), nil, "members /ca old 5, members /c leaf 300"},
		{"both CAs of one name in use", members(file("/c", cert("leaf", "old#2", 300)), file("/ca", cert("old#2", "old#2", 800), old)), []*x509.Certificate{fromOld}, "members /ca old 5, members /c leaf 300"},
		{"intermediate in our file", members(file("/c", cert("leaf", "middle", 300), middle), file("/ca", old, fresh)), nil, "members /c middle 7, members /c leaf 300, members /ca new 900"},
		{"CAs that sign each other", members(file("/c", fromOld), file("/ca", cert("old", "new", 5), cert("new", "old", 6))), nil, "members /ca old 5, members /ca new 6, members /c leaf 300"},
		{"only a member uses the CA", members(file(""), file("/ca", old, fresh)), []*x509.Certificate{fromOld}, "members /ca old 5"},
		{"a member's intermediate", members(file(""), file("/ca", fresh, cert("other", "other", 950))), []*x509.Certificate{cert("leaf", "middle", 300), middle}, "members /ca new 900"},
		{"no chain is known", members(file(""), file("/ca", old, fresh)), nil, "members /ca new 900"},
		{"a CA only for clients", uses{config.Listener: {{Own: file("/s", fromNew), Trusted: file("/clients", old)}}}, nil, "listener /clients old 5, listener /s leaf 300"},
		{
			"another use's old copy of the issuer",
			uses{config.Listener: {{Own: file("/s", fromOld)}}, config.Peers: {{Trusted: file("/ca", expired)}}},
			nil,
			"peers /ca old -1, listener /s leaf 300",
		},
	} {
		var got []string
		for _, c := range (tlsFacts{files: tc.files, presented: []admin.Certificate{{Chain: tc.presented}}, now: today}).dependencies() {
			got = append(got, fmt.Sprintf("%s %s %s %d", c.Use, c.File, strings.TrimPrefix(c.Subject, "CN="), c.NotAfter.Sub(today)/day))
		}
		if text := strings.Join(got, ", "); text != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, text, tc.want)
		}
	}
}

// A CA that isn't valid only locks clients out if they are known to need it.
func TestInvalidCAInOwnChain(t *testing.T) {
	cert := func(name, issuer string, daysLeft int) *x509.Certificate {
		return issue(t, name, issuer, 1000*day, daysLeft)
	}
	type list = []*x509.Certificate
	root, oldRoot, retired := cert("root", "root", 900), cert("root", "root", -1), cert("retired", "retired", 100)
	middle, oldMiddle, crossed := cert("middle", "root", 500), cert("middle", "root", -1), cert("root", "retired", -1)
	nextMiddle, nextRoot, nextOther := cert("middle", "root", 1001), cert("root", "root", 1001), cert("other", "other", 1001) // valid from tomorrow

	const locksOut, warns, silent = "locks out", "warns", "silent"
	for _, tc := range []struct {
		name                    string
		sent                    list // after the leaf, which "middle" has issued
		clients, members, peers list // the trusted CAs of each use
		want                    string
	}{
		{name: "intermediate below the clients' root", sent: list{oldMiddle}, clients: list{root}, want: locksOut},
		{name: "intermediate below the members' root", sent: list{oldMiddle}, members: list{root}, want: locksOut},
		{name: "intermediate below the peers' root", sent: list{oldMiddle, root}, peers: list{root}, want: locksOut},
		{name: "intermediate without a known root", sent: list{oldMiddle, root}, want: locksOut},
		{name: "intermediate beside another root", sent: list{oldMiddle}, members: list{retired}, want: locksOut},
		{name: "intermediate beside its renewal", sent: list{oldMiddle, middle}, members: list{root}, want: silent},
		{name: "intermediate whose renewal is trusted", sent: list{oldMiddle}, members: list{middle, root}, want: warns},
		{name: "cross-signature without a known root", sent: list{middle, crossed}, want: warns},
		{name: "cross-signature beside the root", sent: list{middle, crossed}, members: list{root}, want: warns},
		{name: "cross-signature beside both roots", sent: list{middle, crossed}, members: list{retired}, peers: list{root}, want: warns},
		{name: "cross-signature by the only root", sent: list{middle, crossed}, members: list{retired}, want: locksOut},
		{name: "old copy of the root", sent: list{middle, oldRoot}, members: list{root}, want: warns},
		{name: "old copy of the clients' root", sent: list{middle, oldRoot}, clients: list{root}, want: silent},
		{name: "root that was never renewed", sent: list{middle, oldRoot}, peers: list{oldRoot}, want: locksOut},
		{name: "CA for clients", sent: list{middle}, clients: list{oldRoot}, members: list{root}, want: locksOut},
		{name: "intermediate whose renewal isn't valid yet", sent: list{oldMiddle}, members: list{nextMiddle}, want: locksOut},
		{name: "early intermediate", sent: list{nextMiddle}, want: locksOut},
		{name: "early intermediate beside the expired one", sent: list{oldMiddle, nextMiddle}, want: locksOut},
		{name: "early intermediate beside the valid one", sent: list{middle, nextMiddle}, members: list{root}, want: silent},
		{name: "early intermediate whose valid copy is trusted", sent: list{nextMiddle}, members: list{middle}, want: warns},
		{name: "early copy of the root", sent: list{middle, nextRoot}, members: list{root}, want: warns},
		{name: "early CA for clients", sent: list{middle}, clients: list{nextOther}, want: locksOut},
		{name: "early CA for clients beside a valid one", sent: list{middle}, clients: list{retired, nextOther}, want: silent},
		{name: "early renewal of the clients' root", sent: list{middle}, clients: list{root, nextRoot}, want: silent},
	} {
		own := userfile.Bundle{Path: "/server", Certificates: append(list{cert("leaf", "middle", 300)}, tc.sent...)}
		facts := tlsFacts{now: today, files: map[string][]userfile.TLSFiles{
			config.Listener: {{Own: own, Trusted: userfile.Bundle{Path: "/clients", Certificates: tc.clients}}},
			config.Members:  {{Trusted: userfile.Bundle{Path: "/members", Certificates: tc.members}}},
			config.Peers:    {{Trusted: userfile.Bundle{Path: "/peers", Certificates: tc.peers}}},
		}}

		got := silent
		for _, c := range facts.dependencies() {
			if c.Use == config.Listener && (c.NotAfter.Before(today) || c.IsAwaited) && got != locksOut {
				got = map[bool]string{true: warns, false: locksOut}[c.MaybeUnused]
			}
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestWarningPeriods(t *testing.T) {
	for _, tc := range []struct {
		lifetime time.Duration
		isMember bool
		want     []time.Duration // for the certificate, and for its CA
	}{
		{365 * day, false, []time.Duration{14 * day, 30 * day}},
		{365 * day, true, []time.Duration{30 * day, 30 * day}},
		{90*day - time.Second, false, []time.Duration{14 * day, 30 * day}},
		{80 * day, false, []time.Duration{8 * day, 8 * day}},
		{10 * time.Hour, true, []time.Duration{time.Hour, time.Hour}},
	} {
		files := userfile.TLSFiles{
			Own:     userfile.Bundle{Path: "/s", Certificates: []*x509.Certificate{issue(t, "leaf", "ca", tc.lifetime, 0)}},
			Trusted: userfile.Bundle{Path: "/ca", Certificates: []*x509.Certificate{issue(t, "ca", "ca", tc.lifetime, 0)}},
		}
		var got []time.Duration
		for _, c := range (tlsFacts{files: map[string][]userfile.TLSFiles{config.Listener: {files}}, isMember: tc.isMember}).dependencies() {
			got = append(got, c.NotAfter.Sub(c.WarnAt))
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("lifetime %v, member %t: got %v, want %v", tc.lifetime, tc.isMember, got, tc.want)
		}
	}
}
