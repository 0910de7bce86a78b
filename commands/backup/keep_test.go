package backup

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// nameOf expands "HOUR-REVISION[-MARK]" to a standard name. The hour "+" is in the next year.
func nameOf(short string) string {
	hour, rest, isShort := strings.Cut(short, "-")
	if !isShort {
		return short
	}
	if hour == "+" {
		return "etcd-0f0216a79109344e-20280105T000000Z-" + rest + ".db"
	}
	return "etcd-0f0216a79109344e-20270105T0" + hour + "0000Z-" + rest + ".db"
}

func at(hour int) time.Time { return time.Date(2027, 1, 5, hour, 0, 0, 0, time.UTC) }

// The new backup is from 9 o'clock, and has revision 50. The file f, if it exists, is from just before 2 o'clock.
func TestDecide(t *testing.T) {
	const three, behinds = "2-40 1-9 3-40", "2-1-behind 3-2-behind 4-60-behind 5-3-behind 6-4-behind"
	f := func(revision int64) []oldBackup {
		return []oldBackup{{name: "f", written: at(2).Add(-time.Minute), revision: revision}}
	}
	for name, test := range map[string]struct {
		place        place
		older, doubt string

		want, expired string
		fails         bool
	}{
		"a new file":                 {place: place{file: "f"}, older: "1-99", want: "f"},
		"an older file":              {place: place{file: "f", existing: f(49)}, want: "f"},
		"an idle cluster":            {place: place{file: "f", existing: f(50)}, want: "f"},
		"a damaged file":             {place: place{file: "f", existing: f(0)}, want: "f"},
		"another kind of file":       {place: place{file: "f", existing: f(notSnapshot)}, want: "9-50", fails: true},
		"a better file":              {place: place{file: "f", existing: f(51)}, want: "9-50-behind", fails: true},
		"a file from before a loss":  {place: place{file: "f", existing: f(30)}, older: "3-1-behind", want: "9-50-behind", fails: true},
		"a file from after a loss":   {place: place{file: "f", existing: f(30)}, older: "1-1-behind", want: "f"},
		"a doubt, and a new file":    {place: place{file: "f"}, doubt: "no quorum", want: "f"},
		"a doubt, and an older file": {place: place{file: "f", existing: f(9)}, doubt: "no quorum", want: "9-50-doubtful", fails: true},

		"a directory":                {older: three, want: "9-50"},
		"keep 1":                     {place: place{keep: 1}, older: three, want: "9-50", expired: "3-40 2-40 1-9"},
		"keep 2":                     {place: place{keep: 2}, older: three, want: "9-50", expired: "2-40 1-9"},
		"keep more than there are":   {place: place{keep: 9}, older: three, want: "9-50"},
		"twice in a second":          {place: place{keep: 1}, older: "9-50 1-9", want: "9-50", expired: "1-9"},
		"two machines with a timer":  {place: place{keep: 2}, older: "1-41 2-40", want: "9-50", expired: "2-40"},
		"a doubt deletes nothing":    {place: place{keep: 1}, older: three, doubt: "no quorum", want: "9-50-doubtful"},
		"marked backups don't count": {place: place{keep: 2}, older: "4-40-doubtful 3-30 2-20-doubtful 1-9", want: "9-50", expired: "2-20-doubtful 1-9"},
		"a survivor that lags":       {place: place{keep: 1}, older: "1-51", doubt: "no quorum", want: "9-50-doubtful", fails: true},
		"the revision has gone back": {place: place{keep: 1}, older: "1-9 2-51", want: "9-50-behind", fails: true},
		"and has caught up":          {place: place{keep: 1}, older: "1-30 2-1-behind", want: "9-50-behind", fails: true},
		"a good one from the future": {place: place{keep: 1}, older: "+-30 2-1-behind", want: "9-50-behind", fails: true},
		"the data is back":           {place: place{keep: 1}, older: "1-30 3-31-behind 4-32-behind", want: "9-50", expired: "4-32-behind 3-31-behind 1-30"},

		"marked backups are bounded": {place: place{keep: 2}, older: "0-9 1-99 " + behinds, want: "9-50-behind", expired: "3-2-behind 5-3-behind", fails: true},
		"beside a file, two stay":    {place: place{file: "f", existing: f(99)}, older: "1-9 " + behinds, want: "9-50-behind", expired: "3-2-behind 5-3-behind", fails: true},
		"the new one is the highest": {place: place{keep: 1}, older: "1-99 2-1-behind 3-50-behind", want: "9-50-behind", expired: "3-50-behind", fails: true},
		"without --keep, all stay":   {older: "1-99 " + behinds, want: "9-50-behind", fails: true},
		"only the same mark":         {place: place{keep: 1}, older: "1-9 2-1-behind 3-2-behind 4-7-doubtful 5-8-doubtful", doubt: "no quorum", want: "9-50-doubtful", expired: "5-8-doubtful", fails: true},
		"a split deletes nothing":    {place: place{keep: 1}, older: "4-7-doubtful 5-8-doubtful 6-9-doubtful", doubt: "split", want: "9-50-doubtful"},
		"the proof of a second loss": {place: place{keep: 1}, older: "1-1-behind 2-30 3-20-behind 4-40-behind", want: "9-50-behind", expired: "4-40-behind", fails: true},
		"the earlier ones are moved": {place: place{keep: 1}, older: "2-1-behind 3-35-behind 4-40", want: "9-50", expired: "4-40 3-35-behind 2-1-behind"},
	} {
		p := test.place
		p.standard = []oldBackup{{name: "another cluster's", cluster: "1f0216a79109344e", revision: 99}}
		for short := range strings.FieldsSeq(test.older) {
			b, _ := parseName(nameOf(short), at(9-len(p.standard))) // a copy has changed the files' times
			if p.file != "" {
				b.written = b.began
			}
			p.standard = append(p.standard, b)
		}
		var expired []string
		for short := range strings.FieldsSeq(test.expired) {
			expired = append(expired, nameOf(short))
		}

		got := decide(newBackup{0x0f0216a79109344e, at(9).In(time.FixedZone("", 3600)), 50, test.doubt, test.doubt == "split"}, p)
		if got.name != nameOf(test.want) || !slices.Equal(got.expired, expired) || (got.objection != "") != test.fails {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestOtherNamesAreNotStandard(t *testing.T) {
	name := nameOf("1-50")
	for _, other := range []string{"backup.db", name + ".gz", "old-" + name, name + "\n", nameOf("1-50-keep")} {
		if _, isStandard := parseName(other, at(1)); isStandard {
			t.Errorf("%q counts as a backup", other)
		}
	}
}
