package choice

import (
	"strings"
	"testing"
	"unicode"

	"etcdops/discover/member"
)

func TestDecide(t *testing.T) {
	// Each letter is a member. Capitals are learners, and "?" is an endpoint of a list that auth hides.
	list := func(letters string) (members []member.Member) {
		for _, letter := range letters {
			members = append(members, member.Member{ID: member.MemberID(unicode.ToLower(letter) - '?'), Name: string(letter), IsLearner: unicode.IsUpper(letter)})
		}
		return members
	}
	letters := func(lists ...[]member.Member) (text string) {
		for _, members := range lists {
			text += " "
			for _, m := range members {
				text += m.Name
			}
		}
		return strings.TrimSpace(text)
	}
	// Each word is a refresh. The voters after its slash confirm its list.
	for _, test := range []struct{ name, refreshes, earlier, removed string }{
		{"growth", "a aB ab abc", "", ""},
		{"a shrink, step by step", "abc ab/a a/a", "", ""},
		{"half of the voters leave", "abcd ab/a", "", ""},
		{"learners leave", "aXY a/a", "", ""},
		{"a recovery", "abc a/a", "", "bc"},
		{"a recovery that doesn't serve yet", "abc a a", "abc", ""},
		{"a recovery that serves later", "abc a aD ad/a", "", "bc"},
		{"a recovery of a learner", "abcX x/x", "", "abc"},
		{"a recovery, seen half-way", "abc ab a/a", "", "bc"},
		{"a recovery after an outdated list", "cde a c/c", "", "de"},
		{"a recovery after a list in which a voter was still a learner", "abc abC a/a", "", "bc"},
		{"a recovery after a true list that nobody has confirmed", "abc cde c/c", "", "abde"},
		{"two recoveries", "abc a/a ade d/d", "", "bcae"},
		{"only a new member serves", "abc ade/d", "abc", ""},
		{"the survivor serves later", "abc ade/d ade/da", "", "bc"},
		{"an unknown survivor", "abc d/d", "", ""},
		{"a replay", "b a", "b", ""},
		{"the end of a replay", "b a aB b b/b", "", ""},
		{"a replay of a quorum that has left", "cde abc cde cde/c", "", ""},
		{"many replays", "b a b a b a", "b a", ""},
		{"more lists than fit", "a b c d e f g h i j k", "a b c d e f g j", ""},
		{"auth hides the list", "abc ???", "abc", ""},
		{"auth hides a recovery for a while", "abc ??? a/a", "", "bc"},
		{"auth is disabled", "??? a", "", ""},
	} {
		var last member.List
		for word := range strings.FieldsSeq(test.refreshes) {
			next, serving, _ := strings.Cut(word, "/")
			last.Earlier, last.Removed = decide(last, list(next), list(serving))
			last.Members = list(next)
		}
		if earlier, removed := letters(last.Earlier...), letters(last.Removed); earlier != test.earlier || removed != test.removed {
			t.Errorf("%s: keeps %q and bans %q, want %q and %q", test.name, earlier, removed, test.earlier, test.removed)
		}
	}
}
