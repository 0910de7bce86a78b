package access

import "testing"

// Each letter is a voter that is open, asks for a certificate, does both at different URLs, is pending, or is down.
func TestVerdict(t *testing.T) {
	for voters, want := range map[string]Verdict{
		"": NotAsked, "ooo": NotAsked, "odd": NotAsked, "ppp": NotAsked,
		"ooa": MostOpen, "oooaa": MostOpen, "oooad": MostOpen, "oob": MostOpen,
		"opa": Undecided, "ppa": Undecided, "oopaa": Undecided,
		"a": Refused, "oa": Refused, "oaa": Refused, "oda": Refused, "paa": Refused, "ooaa": Refused, "bbb": Refused,
	} {
		var a Answers
		for _, v := range voters {
			a.AddVoter(v == 'a' || v == 'b', v == 'p', v == 'o' || v == 'b')
		}
		if got := a.Verdict(false); got != want || got.Serves() != (want == NotAsked || want == MostOpen) {
			t.Errorf("%q: verdict %d, want %d", voters, got, want)
		}
		if got := a.Verdict(true); (got == Refused) != (want != NotAsked) {
			t.Errorf("%q, with the certificate's user: verdict %d", voters, got)
		}
	}
}
