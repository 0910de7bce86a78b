package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"etcdops/discover/member"
	"etcdops/proxy/director/timers"
)

// described returns a script whose members m1, m2, … serve. Each has round trips in milliseconds, and these
// words: local, back (a moment ago), down, alone (no quorum), revision=N.
func described(t *testing.T, prefer Preference, list ...string) *script {
	s := newScript(t, prefer)
	s.run("serving " + strings.Join([]string{"m1", "m2", "m3"}[:len(list)], " "))
	for i, text := range list {
		name, words := fmt.Sprint("m", i+1), strings.Fields(text)
		pong := Pong{Endpoint: s.ids[name], IsLocal: slices.Contains(words, "local"), Revision: number(words, "revision")}
		for _, word := range words {
			s.now = s.now.Add(timers.RTTPeriod)
			switch word {
			case "back":
				defer s.check(name, "ok")
				s.check(name, "refused")
			case "down":
				s.check(name, "refused")
			case "alone":
				s.check(name, "no-leader")
			default:
				pong.Took = cmp.Or(duration(word+"ms"), pong.Took)
				s.step(pong, "")
			}
		}
	}
	return s
}

func (s *script) check(name, result string) {
	s.run("check-now " + name)
	s.run("answer " + name + " check " + result)
}

func (s *script) route() *member.Route {
	return s.last.Snapshot.Route(s.now, func(*Status) int64 { return 0 })
}

func TestCandidates(t *testing.T) {
	names := func(list ...string) Preference { return Preference{Names: list} }
	for name, test := range map[string]struct {
		prefer  Preference
		members []string
		want    string
	}{
		"one site":                         {members: []string{"0.2", "0.9", "4"}, want: "[m1 m2 m3] equal"},
		"this machine":                     {members: []string{"0.2", "3 local", "0.3"}, want: "[m2] local"},
		"one is far":                       {members: []string{"0.3", "80", "2"}, want: "[m1 m3] near"},
		"all are far":                      {members: []string{"60", "80", "95"}, want: "[m1 m2 m3] equal"},
		"a tunnel on this machine":         {members: []string{"80 local", "1", "1"}, want: "[m2 m3] near"},
		"only a far one is left":           {members: []string{"0.1 local down", "1 down", "80"}, want: "[m3] equal"},
		"far and farther":                  {members: []string{"1 down", "30", "150"}, want: "[m2] near"},
		"an unknown round trip":            {members: []string{"", "40"}, want: "[m1 m2] equal"},
		"one slow answer":                  {members: []string{"1 1 500", "1"}, want: "[m1 m2] equal"},
		"it has moved away":                {members: []string{"1 80 80 80 80 80", "1"}, want: "[m2] near"},
		"names come first":                 {names("m2", "m3"), []string{"0.1 local", "80", "81"}, "[m2 m3] named"},
		"among names, near comes first":    {names("m2", "m3"), []string{"0.1 local", "80", "1"}, "[m3] named"},
		"an ID":                            {names("2"), []string{"1", "1"}, "[m2] named"},
		"the named member is down":         {names("m3"), []string{"0.1 local", "1", "1 down"}, "[m1] local"},
		"none":                             {Preference{None: true}, []string{"0.1 local", "1 back", "80"}, "[m1 m2 m3] equal"},
		"the best one has just come back":  {members: []string{"0.1 local back", "1", "1"}, want: "[m2 m3] just_back"},
		"an equal one has just come back":  {members: []string{"1 back", "1", "80"}, want: "[m1 m2] near"},
		"all have just come back":          {members: []string{"1 back", "0.1 local back", "1 back"}, want: "[m2] local"},
		"no quorum: the one that was last": {members: []string{"local alone", "alone", "down"}, want: "[m2] newest"},
		"no quorum: the highest revision":  {members: []string{"revision=9 alone", "local revision=8 alone"}, want: "[m1] newest"},
	} {
		r := described(t, test.prefer, test.members...).route()
		if got := fmt.Sprint(r.Members, " ", r.Why); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// Each failure makes clients wait for another minute.
func TestWarmUp(t *testing.T) {
	s := described(t, Preference{}, "local back", "")
	s.run("wait 30s")
	s.check("m1", "refused")
	s.check("m1", "ok")
	s.run("wait 59s")
	if r := s.route(); r.Members[0] != "m2" || r.Others[0] != (member.Standby{Name: "m1", Why: member.JustBack, ReturnIn: 1}) {
		t.Errorf("got %+v", r)
	}
	generation := s.last.Snapshot.Generation
	s.run("wait 1s")
	if s.route().Members[0] != "m1" || s.last.Snapshot.Generation == generation {
		t.Errorf("got %+v, or the sessions weren't told", s.route())
	}
}

func TestRTTIsUncertain(t *testing.T) {
	for trips, want := range map[string]bool{"1": false, "80": true, "80 1": false, "80 80": false, "1 1 1 1 1 80": true, "1 80 80 80 80 80": false} {
		if got := described(t, Preference{}, trips).last.Snapshot.Endpoints[0].isRTTUncertain; got != want {
			t.Errorf("after %s ms: got %v", trips, got)
		}
	}
}

// A burst of slow answers moves no client, neither at the start nor later. A member that stays far does.
func TestBusyIsNotFar(t *testing.T) {
	for before, want := range map[string]int{"": 7, "1": 25} {
		s, seconds := described(t, Preference{}, before, "1"), 0
		for targets := []*Status(nil); len(targets) == 0 && seconds < 100; seconds++ {
			for range 20 {
				s.run("pong m1 80ms")
			}
			s.run("wait 1s")
			targets, _ = s.last.Snapshot.MoveTargets(Client{At: s.last.Snapshot.Find(s.ids["m1"])})
		}
		if seconds != want {
			t.Errorf("after %q, the client moves in second %d, want %d", before, seconds, want)
		}
	}
}
