package backup

import (
	"slices"
	"testing"
	"time"

	"etcdops/discover/member"
)

const (
	cluster  member.ClusterID = 0x0f0216a79109344e
	newName                   = "etcd-0f0216a79109344e-20270105T020000Z-50.db"
	doubtful                  = "etcd-0f0216a79109344e-20270105T020000Z-50-doubtful.db"
)

func TestDecide(t *testing.T) {
	began := time.Date(2027, 1, 5, 3, 0, 0, 0, time.FixedZone("", 3600))
	three := []oldBackup{{"b", 40, false}, {"a", 9, false}, {"c", 40, false}}
	for name, test := range map[string]struct {
		file, doubt string
		older       []oldBackup
		keep        int

		want    string
		expired []string
		fails   bool
	}{
		"a new file":                     {file: "f", want: "f"},
		"an older file":                  {file: "f", older: []oldBackup{{"f", 49, false}}, want: "f"},
		"an idle cluster":                {file: "f", older: []oldBackup{{"f", 50, false}}, want: "f"},
		"a damaged file":                 {file: "f", older: []oldBackup{{"f", 0, false}}, want: "f"},
		"a better file":                  {file: "f", older: []oldBackup{{"f", 51, false}}, want: newName, fails: true},
		"a doubt, and a new file":        {file: "f", doubt: "no quorum", want: "f"},
		"a doubt, and an older file":     {file: "f", doubt: "no quorum", older: []oldBackup{{"f", 9, false}}, want: doubtful, fails: true},
		"a directory":                    {older: three, want: newName},
		"keep 1":                         {older: three, keep: 1, want: newName, expired: []string{"c", "b", "a"}},
		"keep 2":                         {older: three, keep: 2, want: newName, expired: []string{"b", "a"}},
		"keep more than there are":       {older: three, keep: 9, want: newName},
		"twice in a second":              {older: []oldBackup{{newName, 50, false}, {"a", 9, false}}, keep: 1, want: newName, expired: []string{"a"}},
		"a doubt deletes nothing":        {older: three, keep: 1, doubt: "no quorum", want: doubtful},
		"doubtful ones don't count":      {older: []oldBackup{{"d", 40, true}, {"c", 30, false}, {"b", 20, true}, {"a", 9, false}}, keep: 2, want: newName, expired: []string{"b", "a"}},
		"nor does a revision that falls": {older: []oldBackup{{"a", 9, false}, {"b", 51, false}}, keep: 1, want: newName, fails: true},
	} {
		got := decide(newBackup{cluster, began, 50, test.doubt}, test.file, slices.Clone(test.older), test.keep)
		if got.name != test.want || !slices.Equal(got.expired, test.expired) || (got.objection != "") != test.fails {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestParseName(t *testing.T) {
	if b, isOurs := parseName(newName, cluster); !isOurs || b.revision != 50 {
		t.Errorf("got %+v, %v", b, isOurs)
	}
	if b, isOurs := parseName(doubtful, cluster); !isOurs || !b.isDoubtful {
		t.Errorf("got %+v, %v", b, isOurs)
	}
	for _, name := range []string{
		"backup.db", newName + ".gz", "old-" + newName, newName + "\n",
		"etcd-1f0216a79109344e-20270105T020000Z-50.db", "etcd-0f0216a79109344e-before-upgrade-50.db",
	} {
		if _, isOurs := parseName(name, cluster); isOurs {
			t.Errorf("%q counts as a backup", name)
		}
	}
}
