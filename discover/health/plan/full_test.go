package plan

import "testing"

func TestSuccessor(t *testing.T) {
	for name, test := range map[string]struct {
		members []change
		want    string
	}{
		"the first follower":          {[]change{full, full, full}, "m2"},
		"not one that is cut off":     {[]change{full, both(full, cutOff), full}, "m3"},
		"not one that is down":        {[]change{full, stopped, full}, "m3"},
		"a learner can't be a leader": {[]change{fine, learner}, ""},
	} {
		got := ""
		if m := Successor(judge(test.members...)); m != nil {
			got = m.Name
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
