package state

import (
	"testing"

	"etcdops/discover/access"
)

func TestAnswersAboutCertificates(t *testing.T) {
	var s *script
	connect := func(name string, asks bool) {
		s.step(Handshaken{Endpoint: s.ids[name], ShowsCertificate: asks}, "")
		s.step(Pong{Endpoint: s.ids[name], Began: s.now}, "")
	}
	expect := func(when string, want access.Verdict) {
		t.Helper()
		if a := s.last.Snapshot.Answers; a.Verdict(false) != want {
			t.Fatalf("%s: %+v, want verdict %d", when, a, want)
		}
	}

	s = newScript(t, Preference{})
	s.run("list m1 m2 m3")
	connect("m3", true)
	expect("the member that asks is the first to answer", access.Undecided)
	connect("m1", false)
	s.run("answer m2 check refused")
	expect("m2 has never answered", access.Refused)
	s.step(Handshaken{Endpoint: s.ids["m2"]}, "")
	expect("the handshake at m2's URL may be another cluster's", access.Refused)
	connect("m2", false)
	expect("two of three are open", access.MostOpen)
	s.run("answer m1 check refused")
	expect("m1 is down, and keeps its last answer", access.MostOpen)
	s.step(Handshaken{Endpoint: s.ids["m1"], ShowsCertificate: true}, "")
	expect("m1 is back, and asks", access.Refused)
	s.run("list m1 m2")
	connect("m1", false)
	expect("m3 was removed, and m1 is open again", access.NotAsked)

	s = newScript(t, Preference{})
	s.run("list m1 +m1-tunnel +tunnel")
	s.run("answer m1 check refused")
	connect("m1-tunnel", false)
	expect("an open fallback", access.NotAsked)
	connect("tunnel", true)
	expect("fallbacks are no majority", access.Refused)
}
