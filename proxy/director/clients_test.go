package director

import (
	"testing"
)

// After an outage of all members, a client with a token doesn't move to the one that is checked first. If it has
// to move, it returns only if its token is refused.
func TestTokenAfterOutage(t *testing.T) {
	d := unchecked(3)
	s := d.NewSession()
	s.UseToken(TokenOf("a.1"))
	own, _ := s.Endpoint(Kind{}, false)
	for _, e := range d.Endpoints() {
		e.setHealth(down, errSilent)
	}
	other, _ := s.Next([]*Endpoint{own})
	other.setHealth(serving, nil)
	if e, _ := s.Endpoint(Kind{}, false); e != own {
		t.Errorf("moved from %s to %s", own, e)
	}
	<-own.request
	own.setHealth(down, errSilent)
	if e, _ := s.Endpoint(Kind{}, false); e != other {
		t.Errorf("got %s, although only %s serves", e, other)
	}
	own.setHealth(serving, nil)
	if e, _ := s.Endpoint(Kind{}, false); e != other {
		t.Errorf("moved to %s without need", e)
	}
	s.TokenRefused()
	if e, _ := s.Endpoint(Kind{}, false); e != own {
		t.Errorf("stays at %s, where its token has ended", e)
	}
}

// A member without a leader doesn't end the fallback. When it ends, a client with a token keeps its member.
func TestTokenAfterFallback(t *testing.T) {
	d := unchecked(2)
	m1, m2 := find(d, urls(2)[0]), find(d, urls(2)[1])
	m1.setHealth(down, errSilent)
	m2.setHealth(down, errSilent)
	d.Update(members(urls(2)...), members("http://tunnel:2379")...)
	tunnel := find(d, "http://tunnel:2379")
	tunnel.setHealth(serving, nil)
	s := d.NewSession()
	s.UseToken(TokenOf("a.1"))
	<-m1.request
	m1.setHealth(down, errSilent)
	m2.setHealth(reachable, errSilent)
	if e, _ := s.Endpoint(Kind{}, false); e != tunnel {
		t.Fatalf("got %s, want %s", e, tunnel)
	}
	m2.setHealth(serving, nil)
	if e, _ := s.Endpoint(Kind{}, false); e != m1 {
		t.Errorf("got %s, want %s", e, m1)
	}
}
