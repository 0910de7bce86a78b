package state

import (
	"slices"
	"testing"
)

func TestCertUser(t *testing.T) {
	s := newScript(t, Preference{})
	s.run("serving m1")
	id := s.ids["m1"]
	status := func() *Status { return s.last.Snapshot.Find(id) }
	isLookup := func(p Probe) bool { return p.Question == LookUpUser }

	// step reports whether an event ends the exposed watches.
	step := func(event Event) bool {
		s.step(event, "")
		return slices.Contains(s.last.Actions, Action(EndExposedWatches{id}))
	}
	answer := func(r Result) bool {
		t.Helper()
		i := slices.IndexFunc(s.probes, isLookup)
		if i < 0 {
			t.Fatal("no lookup is running")
		}
		r.Probe = s.probes[i].ID
		s.probes = slices.Delete(s.probes, i, i+1)
		return step(r)
	}
	expect := func(when string, isExposed, mayClear bool) {
		t.Helper()
		if status().ExposesUser(s.now) != isExposed || status().MayClearUser(s.now) != mayClear {
			t.Fatalf("%s: %+v", when, status().CertUser)
		}
	}

	old := Pong{Endpoint: id, RefusesNoUser: true, CertName: "proxy"}
	step(old)
	expect("the member asks for no certificate", false, false)

	step(Handshaken{Endpoint: id, ShowsCertificate: true})
	step(old)
	expect("before the first lookup", true, true)
	answer(Result{})
	expect("there is no such user", false, false)

	s.run("wait 10s")
	if slices.ContainsFunc(s.probes, isLookup) {
		t.Fatal("a lookup without a call")
	}
	step(UserLookupRequested{id})
	expect("after a pause", true, true)
	if !answer(Result{HasRole: true}) {
		t.Error("the watches stay although the user has a role")
	}

	s.run("wait 10s")
	step(UserLookupRequested{id})
	expect("the user had a role", true, false)
	answer(Result{Err: ErrTimeout})
	expect("the lookup has failed", true, false)

	if !step(Pong{Endpoint: id, CertName: "proxy"}) {
		t.Error("the watches stay although auth is enabled")
	}
	expect("the member takes policy.NoUser", false, false)
}
