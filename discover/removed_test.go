package discover

import (
	"strings"
	"testing"

	"etcdops/discover/member"
)

func TestRemovedAfter(t *testing.T) {
	// Each letter is a member. Capitals are learners, and "?" is an endpoint of a list that auth hides.
	list := func(letters string) (members []member.Member) {
		for _, letter := range letters {
			members = append(members, member.Member{ID: member.MemberID(letter - '?'), Name: string(letter), IsLearner: letter != '?' && letter < 'a'})
		}
		return members
	}
	for lists, want := range map[string]string{
		"abc a":       "b, c",
		"abc ad ade":  "b, c",
		"abc a ade d": "a, b, c, e",
		"abcXY x":     "a, b, c",
		"abc X":       "",
		"abc ab a":    "",
		"abcd ab":     "",
		"abcde abc":   "",
		"aXY a":       "",
		"abc ?":       "",
		"??? a":       "",
	} {
		last := member.List{ClusterID: 1}
		for letters := range strings.FieldsSeq(lists) {
			last.Members, last.Removed = list(letters), removedAfter(last, &PeerAnswer{ClusterID: 1, Members: len(strings.Trim(letters, "?")), list: list(letters)})
		}
		if got := names(last.Removed); got != want {
			t.Errorf("%s: got %q, want %q", lists, got, want)
		}
		if got := removedAfter(last, &PeerAnswer{ClusterID: 2, Members: 1, list: list("z")}); got != nil {
			t.Errorf("%s: another cluster inherits %v", lists, got)
		}
	}
}
