package promote

import (
	"slices"
	"strings"
	"testing"

	"etcdops/discover"
	"etcdops/discover/access"
)

// variable returns the value of one of the member's variables.
func variable(v Variables, name string) string {
	for _, one := range v.Set {
		if value, ok := strings.CutPrefix(one, name+"="); ok {
			return value
		}
	}
	return ""
}

func TestClosedURLs(t *testing.T) {
	const local, public = "http://localhost:2379", "https://10.0.0.4:2379"
	for _, test := range []struct {
		flags, openTo     string
		forbidden, listen []string
		hasCA             bool
	}{
		{"--cert-file=c", access.Nobody, []string{local}, []string{public}, true},
		{"--cert-file=c", access.Local, nil, []string{local, public}, true},
		{"--cert-file=c --client-cert-auth=false", access.Local, []string{public}, []string{local, public}, true},
		{"--cert-file=c --client-cert-auth=false", access.Anyone, nil, []string{local, public}, false},
		{"--auto-tls --client-cert-auth", access.Local, []string{public}, []string{local}, true},
	} {
		p := &Promoter{ClientURLs: []string{local}, Access: access.Policy{OpenTo: test.openTo}, Settings: map[string]string{"trusted-ca-file": "ca"}}
		plan := &Plan{Request: Request{EtcdFlags: strings.Fields(test.flags)}, MoreClientURLs: []string{public}, OthersRequireCertificates: new(true)}
		v := p.Variables(plan, "")
		listen, hasCA := splitList(variable(v, "ETCD_LISTEN_CLIENT_URLS")), variable(v, "ETCD_TRUSTED_CA_FILE") != ""
		if forbidden := p.ForbiddenURLs(plan); !slices.Equal(forbidden, test.forbidden) || !slices.Equal(listen, test.listen) || hasCA != test.hasCA {
			t.Errorf("%+v: forbidden %q, listening at %q, CA %v", test, forbidden, listen, hasCA)
		}
	}
}

// The member of 1.3.0 has an open URL. Its journal says that the others require certificates, or, like an older one, nothing.
func TestReleasedOpenMember(t *testing.T) {
	const key = `"others_require_certificates":true,`
	const isFalse = `"others_require_certificates":false,`
	const checks, checksNot, auth = "--trusted-ca-file=ca", "--client-cert-auth=false", "--client-cert-auth"
	var (
		nobody    = discover.Survey{}
		allSilent = discover.Survey{Answers: access.Answers{Voters: 2, Pending: 2}}
		oneOpen   = discover.Survey{Answers: access.Answers{Voters: 2, Open: 1, Pending: 1}, HasAnswer: true}
		allOpen   = discover.Survey{Answers: access.Answers{Voters: 2, Open: 2}, HasAnswer: true}
		oneAsks   = discover.Survey{Answers: access.Answers{IsAsked: true, Voters: 4, Open: 3}, HasAnswer: true}
	)
	for _, test := range []struct {
		stored   string
		survey   discover.Survey
		flag     string
		isClosed bool
	}{
		{key, nobody, checks, true},
		{key, oneOpen, checks, true},
		{key, allOpen, checks, false},
		{"", oneAsks, checks, true},
		{"", allOpen, checks, false},
		{"", oneOpen, checks, false},
		{"", allSilent, checks, true},
		{"", allSilent, checksNot, false},
		{"", nobody, checksNot, false},
		{isFalse, oneAsks, checks, true},
		{isFalse, allSilent, checks, false},
		{isFalse, allSilent, auth, true},
		{isFalse, nobody, auth, true},
		{isFalse, oneOpen, auth, false},
	} {
		dir, _ := cutJournal(t, promotedOpen, 10, key, test.stored)
		p := openDir(t, dir)
		p.ClientURLs, p.survey, p.journal.stored.EtcdFlags = []string{"http://localhost:2379"}, &test.survey, []string{test.flag}
		p.readChanges()
		listen := variable(p.State().Variables, "ETCD_LISTEN_CLIENT_URLS")
		if strings.Contains(listen, "localhost") == test.isClosed || !strings.Contains(listen, "https://10.55.0.2:2379") {
			t.Errorf("%+v: listening at %s", test, listen)
		}
	}
}
