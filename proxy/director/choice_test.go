package director

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
)

// described returns a director whose members m1, m2, … serve. Each has a round trip in milliseconds, and these
// words: local, back (a moment ago), down, alone (no quorum), revision=N.
func described(prefer Preference, list ...string) *Director {
	d := &Director{Prefer: prefer, Logger: slog.New(slog.DiscardHandler)}
	d.Update(members(urls(len(list))...))
	for i, text := range list {
		e := find(d, urls(len(list))[i])
		e.setHealth(serving, nil)
		for word := range strings.FieldsSeq(text) {
			switch word, value, _ := strings.Cut(word, "="); word {
			case "local":
				e.isLocal.Store(true)
			case "back":
				defer e.setHealth(serving, nil)
				e.setHealth(down, errSilent)
			case "down":
				e.setHealth(down, errSilent)
			case "alone":
				time.Sleep(time.Second)
				e.setHealth(reachable, errSilent)
			case "revision":
				n, _ := strconv.ParseInt(value, 10, 64)
				e.revision.Store(n)
			default:
				trip, _ := time.ParseDuration(word + "ms")
				e.addTrip(trip)
				time.Sleep(distancePeriod)
			}
		}
	}
	return d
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
		synctest.Test(t, func(t *testing.T) {
			d := described(test.prefer, test.members...)
			r := d.Route()
			if got := fmt.Sprint(r.Members, " ", r.Why); got != test.want {
				t.Errorf("%s: got %s, want %s", name, got, test.want)
			}
			used := map[string]int{}
			for range 6 {
				e, _ := d.NewSession().Endpoint(Kind{}, false)
				used[e.Name()]++
			}
			for _, m := range r.Members {
				if used[m] != 6/len(r.Members) {
					t.Errorf("%s: the route is %v, but clients get %v", name, r.Members, used)
				}
			}
		})
	}
}

// Each failure makes clients wait for another minute.
func TestSteadyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := described(Preference{}, "local back", "")
		own := find(d, urls(1)[0])
		time.Sleep(steadyTime / 2)
		own.setHealth(down, errSilent)
		own.setHealth(serving, nil)
		time.Sleep(steadyTime - time.Second)
		if r := d.Route(); r.Members[0] != "m2" || r.Others[0] != (member.Standby{Name: "m1", Why: member.JustBack, ReturnIn: 1}) {
			t.Errorf("got %+v", r)
		}
		news := d.news.Load()
		time.Sleep(time.Second)
		if synctest.Wait(); d.Route().Members[0] != "m1" || d.news.Load() == news {
			t.Errorf("got %+v, or the sessions weren't told", d.Route())
		}
	})
}

func TestDistanceIsUnsure(t *testing.T) {
	for trips, want := range map[string]bool{"1": false, "80": true, "80 1": false, "80 80": false, "1 1 1 1 1 80": true, "1 80 80 80 80 80": false} {
		synctest.Test(t, func(t *testing.T) {
			if got := described(Preference{}, trips).Endpoints()[0].isDistanceUnsure(); got != want {
				t.Errorf("after %s ms: got %v", trips, got)
			}
		})
	}
}

// A burst of slow answers moves no client, neither at the start nor later. A member that stays far does.
func TestBusyIsNotFar(t *testing.T) {
	for _, before := range []string{"", "1"} {
		synctest.Test(t, func(t *testing.T) {
			d := described(Preference{}, before, "1")
			s, own := d.NewSession(), find(d, urls(1)[0])
			s.use(own)
			for second := 0; s.Ready(Kind{}, false) == own; second++ {
				for range 20 {
					own.measured(time.Now().Add(-80 * time.Millisecond))
				}
				if time.Sleep(time.Second); s.Ready(Kind{}, false) != own && second < 5 || second > 40 {
					t.Fatalf("after %q and %d s: the session uses %v", before, second, s.Ready(Kind{}, false))
				}
			}
		})
	}
}

type addressed struct {
	net.Conn
	from, to net.Addr
}

func (c addressed) LocalAddr() net.Addr  { return c.from }
func (c addressed) RemoteAddr() net.Addr { return c.to }

func TestIsLocal(t *testing.T) {
	ip := func(text string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(text)} }
	for c, want := range map[addressed]bool{
		{from: ip("127.0.0.1"), to: ip("127.0.0.2")}: true,
		{from: ip("10.0.0.1"), to: ip("10.0.0.1")}:   true,
		{from: ip("10.0.0.1"), to: ip("10.0.0.2")}:   false,
		{from: ip("fd00::1"), to: ip("fd00::2")}:     false,
		{from: &net.UnixAddr{}, to: &net.UnixAddr{}}: true,
	} {
		if got := isLocal(c); got != want {
			t.Errorf("from %v to %v: got %v", c.from, c.to, got)
		}
	}
}
