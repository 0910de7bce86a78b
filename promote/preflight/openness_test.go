package preflight

import (
	"testing"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/promote"
)

// A demotion is only refused if the voters that stay would make the proxy refuse its clients. Each letter is one of them,
// which is open or asks for a certificate.
func TestProxyAccess(t *testing.T) {
	for others, isRefused := range map[string]bool{"oo": false, "ooa": false, "oa": true, "oaa": true} {
		c := &check{promoter: &promote.Promoter{ClientURLs: []string{"http://localhost:2379"}}, Preview: Preview{MemberID: 1}}
		for n, voter := range "a" + others {
			row := health.Row{Role: health.RoleVoter, Status: member.Healthy, WantsCertificate: voter == 'a'}
			row.ID = member.MemberID(n + 1)
			c.members = append(c.members, row)
		}
		if c.proxyAccess(); (len(c.Refusals) > 0) != isRefused {
			t.Errorf("%s: %+v", others, c.Refusals)
		}
	}
}
