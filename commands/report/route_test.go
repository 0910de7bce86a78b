package report

import (
	"reflect"
	"testing"

	"etcdops/commands/console"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
)

func TestDescribeRoute(t *testing.T) {
	one, two := []string{"m1"}, []string{"m1", "m2"}
	far := []member.Standby{{Name: "m3", Why: member.Near, RoundTrip: 0.0812}}
	slow := []member.Standby{{Name: "m3", Why: member.Slow, Read: 0.0965, ReadElsewhere: 0.0004}}
	back := []member.Standby{{Name: "m3", Why: member.JustBack, ReturnIn: 41.5}}
	for want, route := range map[string]member.Route{
		"Requests go to m1 or m2.":                                                  {Members: two, Why: member.Equal},
		"Requests go to m1.":                                                        {Members: one, Why: member.Equal},
		"Requests go to m1, the member on this machine.":                            {Members: one, Why: member.Local},
		"Requests go to m1 or m2, the nearest members; m3 is 81 ms away.":           {Members: two, Why: member.Near, Others: far},
		"Requests go to m1 or m2, as --prefer says.":                                {Members: two, Why: member.Named},
		"Requests go to m1 or m2; m3 is slow: a read took 96 ms instead of 1.":      {Members: two, Why: member.Slow, Others: slow},
		"Requests go to m1 or m2; m3 has just come back, and gets requests in 42s.": {Members: two, Why: member.JustBack, Others: back},
		"Requests go to m1, which has the newest data.":                             {Members: one, Why: member.Newest},
	} {
		if got := describeRoute(&route); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A member without clients isn't named, and one with two URLs only once.
func TestNoteLeaderCheck(t *testing.T) {
	for _, reason := range noCheckReasons {
		status := admin.Status{Route: &member.Route{Others: []member.Standby{{Name: "m3"}, {Name: "m2", Clients: 1}}}}
		for _, name := range []string{"m2", "m1", "m3", "m1"} {
			status.Endpoints = append(status.Endpoints, member.Endpoint{MemberName: name, NoLeaderCheck: reason.code})
		}
		var got, want console.Page
		noteLeaderCheck(&got, &status, "")
		if isShown := !reflect.DeepEqual(got, want); isShown != (reason.code == member.LogsReads) {
			t.Errorf("%s, without -o wide: got %+v", reason.code, got)
		}
		got = console.Page{}
		noteLeaderCheck(&got, &status, console.FormatWide)
		want.Note("", "The leader check is off at m1 and m2: "+reason.text)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v", got)
		}
	}
}
