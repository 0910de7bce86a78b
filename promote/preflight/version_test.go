package preflight

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

// running returns a member for each version, with the IDs 1, 2 and so on.
func running(versions, cluster string) (members health.Rows) {
	for i, version := range strings.Fields(versions) {
		members = append(members, health.Row{ID: member.MemberID(i + 1), Version: version, ClusterVersion: cluster})
	}
	return members
}

func TestVersions(t *testing.T) {
	lost, healthy := &promote.Old{ID: 1, Status: member.Unreachable}, &promote.Old{ID: 1, Status: member.Healthy}
	for _, test := range []struct {
		members, cluster          string
		old                       *promote.Old
		ours, problem, hint, note string
	}{
		{"3.7.1 3.7.1 3.7.1", "3.7.0", nil, "3.4.23", "the cluster runs etcd 3.7.1, but /etcd is etcd 3.4.23", "add --etcd embedded", ""},
		{"3.5.35 3.5.35", "3.5.0", nil, "3.7.3", "the cluster runs etcd 3.5.35, but", "with an etcd 3.5;", ""},
		{"3.6.9 3.6.9", "3.6.0", nil, "3.7.3", "", "", "this begins an upgrade"},
		{"3.7.1 3.7.1", "3.7.0", nil, "", "no etcd on PATH", "add --etcd embedded", ""},
		{"3.6.9 3.6.9", "3.6.0", nil, "", "no etcd on PATH", "use --etcd PATH with an etcd 3.6;", ""},
		{"", "", nil, "", "no etcd on PATH", "or --etcd embedded", ""},
		{"", "", nil, "3.7.3", "", "", ""},
		{"3.6.9 3.7.1", "3.6.0", nil, "3.7.3", "", "", ""},
		{"3.6.9 3.7.1", "3.6.0", nil, "3.6.9", "", "", ""},
		{"3.6.9 3.7.1", "", nil, "3.6.9", "", "", ""},
		{"3.6.9 3.7.1", "3.6.0", nil, "3.5.35", "3.6.9 and 3.7.1", "embedded for the built-in etcd 3.7", ""},
		{"3.5.35 3.6.9", "3.5.0", nil, "3.7.3", "3.5.35 and 3.6.9", "an etcd 3.5 or 3.6", ""},
		{"3.4.23 3.5.35", "3.4.0", nil, "3.4.23", "", "", ""},
		{"3.5.35 3.6.9 3.6.9", "3.5.0", lost, "3.5.35", "will rise to 3.6", "with an etcd 3.6;", ""},
		{"3.5.35 3.6.9 3.6.9", "3.5.0", lost, "3.6.9", "", "", ""},
		{"3.5.35 3.6.9 3.6.9", "3.5.0", lost, "3.7.3", "the cluster runs", "with an etcd 3.6;", ""},
		{"3.5.35 3.6.9 3.6.9", "3.5.0", healthy, "3.5.35", "", "", ""},
		{"3.5.16", "3.5.0", nil, "3.5.35", "", "", "etcd 3.5.16 can't be upgraded directly to 3.6 after a promotion: upgrade all members to 3.5.26 or later first"},
		{"3.5.35", "3.5.0", nil, "3.5.25", "", "", "etcd 3.5.25 can't"},
		{"3.5.26", "3.5.0", nil, "3.5.26", "", "", ""},
		{"3.8.0", "3.8.0", nil, "3.8.0", "", "", "etcd 3.8 is newer than this etcdops supports (up to 3.7)"},
	} {
		c := &check{members: running(test.members, test.cluster), Preview: Preview{Plan: &promote.Plan{Old: test.old, Binary: etcd.Binary{Path: "/etcd", Version: test.ours}}}}
		if test.ours == "" {
			c.noEtcd = errors.New("there is no etcd on PATH")
		}
		c.version()
		found, notes := append(c.Refusals, Refusal{})[0], prose.Join(c.Notes, "").String()
		if len(c.Refusals) != min(len(test.problem), 1) || !strings.Contains(found.Message, test.problem) || !strings.Contains(found.Hint.String(), test.hint) ||
			len(c.Notes) != min(len(test.note), 1) || !strings.HasPrefix(notes, test.note) {
			t.Errorf("%+v: got %+v and %q", test, c.Refusals, c.Notes)
		}
	}
}

func TestNextVersion(t *testing.T) {
	for _, test := range []struct{ old, members, cluster, next, want string }{
		{"3.6.1", "", "", "3.6.9", ""},
		{"3.6.9", "", "", "3.7.3", ""},
		{"3.5.35", "", "", "3.7.3", "upgrade by one minor version at a time"},
		{"3.5.35", "", "", "3.4.40", "an older etcd only starts after"},
		{"3.5.16", "", "", "3.6.9", "3.5.26 or later first"},
		{"3.6.9", "", "", "3.5.35", "etcdctl downgrade enable 3.5"},
		{"3.6.9", "3.6.9 3.6.9", "3.6.0", "3.5.35", "etcdctl downgrade enable 3.5"},
		{"3.6.9", "3.6.9 3.5.35", "3.5.0", "3.5.35", ""}, // an upgrade is rolled back
		{"3.6.9", "3.6.9 3.6.9", "3.5.0", "3.5.35", ""},  // a downgrade is enabled
		{"3.6.9", "3.6.9 3.6.9", "3.5.0", "3.7.3", "the cluster's version is 3.5"},
	} {
		c := &check{members: running(test.members, test.cluster), request: promote.Request{Etcd: "/next"}, Preview: Preview{Plan: &promote.Plan{Binary: etcd.Binary{Version: test.next}}}}
		c.nextVersion(t.Context(), etcd.Binary{Path: "/missing", Version: test.old})
		if got := fmt.Sprint(c.Refusals, c.Notes); !strings.Contains(got, test.want) || test.want == "" && got != "[] []" {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

// A proposed command that selects the built-in etcd needs no second refusal.
func TestProposalSelectsEtcd(t *testing.T) {
	c := &check{Preview: Preview{Plan: &promote.Plan{Binary: etcd.Binary{Version: "3.4.23"}}}, members: []health.Row{{Version: "3.7.1"}}}
	c.propose(&Proposal{})
	if c.version(); len(c.Refusals) != 1 || c.proposal().Etcd != etcd.Embedded || !strings.Contains(c.Refusals[0].Message, "etcd 3.7") {
		t.Errorf("got %+v", c.Refusals)
	}
}

func TestProposalHidesNoWrongPath(t *testing.T) {
	c := &check{request: promote.Request{Etcd: "/typo"}, noEtcd: errors.New("no program /typo"), Preview: Preview{Plan: &promote.Plan{}}, members: []health.Row{{Version: "3.7.1"}}}
	c.propose(&Proposal{})
	if c.version(); len(c.Refusals) != 2 || c.Refusals[1].Message != "no program /typo" {
		t.Errorf("got %+v", c.Refusals)
	}
}
