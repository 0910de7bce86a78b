package recovery

import (
	"errors"
	"strings"
	"testing"

	"etcdops/discover/member"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery/storage"
)

// list returns members for words such as "a" and "a@localhost". The first letter is the ID; "a@" has only that.
func list(words string) (members []member.Member) {
	for _, word := range strings.Fields(words) {
		m := member.Member{ID: member.MemberID(word[0])}
		name, host, hasHost := strings.Cut(word, "@")
		if !hasHost {
			host = name
		}
		if host != "" {
			m.Name, m.PeerURLs = name, []string{"http://" + host + ":2380"}
		}
		members = append(members, m)
	}
	return members
}

func TestChooseMembers(t *testing.T) {
	for name, test := range map[string]struct {
		data, settings, snapshot string // this member is the first of data and of settings
		want                     string // it is also the first here, followed by those that must stay off
		differ                   bool
	}{
		"the usual case":                  {"a b c", "a b c", "a b c", "a b c", false},
		"no settings":                     {"a b c", "", "a b c", "a b c", false},
		"a cluster of one":                {"a", "a", "a", "a", false},
		"the first node's data is gone":   {"", "a", "a b c", "a b c", false},
		"it has come back empty":          {"a", "a", "a b c", "a b c", true},
		"a member was replaced":           {"a b d", "a b c", "a b c", "a b c d", true},
		"a clone":                         {"", "x", "a b c", "x", true},
		"a clone of a stock member":       {"a@localhost", "a@localhost", "a@localhost b c", "a@localhost", true},
		"a clone with the same ID":        {"a@localhost", "a@localhost", "a b c", "a@localhost", true},
		"a new machine for this cluster":  {"", "x b c", "a b c", "x a b c", true},
		"the package has started etcd":    {"d@localhost", "a b", "a b", "a b", true},
		"its peer URL was updated":        {"a@new b", "a b", "a@new b", "a@new b", false},
		"only the log's IDs are readable": {"a@ b@ c@", "a", "a b c", "a b c", false},
		"those IDs, and all settings":     {"a@ b@ c@", "a b c", "a b c", "a b c", false},
	} {
		stored, settings := list(test.data), Settings{Members: list(test.settings)}
		var id member.MemberID
		if len(stored) > 0 {
			id = stored[0].ID
		}
		for n := range settings.Members {
			settings.Members[n].ID = 0
			settings.Own = settings.Members[0]
		}

		plan := chooseMembers(id, stored, settings, &Snapshot{Members: list(test.snapshot)})
		var got []string
		for _, m := range append([]member.Member{plan.Member}, plan.Removed...) {
			host, _ := member.HostPort(m.PeerURLs)
			got = append(got, strings.TrimSuffix(m.Name+"@"+host, "@"+m.Name))
		}
		if strings.Join(got, " ") != test.want || plan.MembersDiffer != test.differ {
			t.Errorf("%s: got %q and %v, want %q and %v", name, got, plan.MembersDiffer, test.want, test.differ)
		}
	}
}

func TestCheckSnapshotVersion(t *testing.T) {
	for _, test := range []struct {
		snapshot, etcd string
		isRefused      bool
	}{
		{"3.5", "3.5.16", false},
		{"3.4", "3.7.0", false},
		{"3.6", "3.5.16", true},
		{"", "3.5.16", false},
		{"", "3.4.23", true},
		{"3.3", "3.3.27", true},
		{"3.7", "3.99.0", true},
	} {
		err := checkSnapshotVersion(&Snapshot{Snapshot: storage.Snapshot{Version: test.snapshot}}, etcd.Binary{Version: test.etcd})
		if errors.As(err, new(*RefusedError)) != test.isRefused {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
