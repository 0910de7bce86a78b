package loopback

import (
	"errors"
	"fmt"
	"net"
	"testing"
)

func claim(t *testing.T, ports ...int) *Network {
	t.Helper()
	n, err := Claim(ports...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	return n
}

func portOf(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }

func TestClaimRefusesListenerOnAllAddresses(t *testing.T) {
	port := portOf(ListenShared(t, ":0")) // as a promoted member listens
	if _, err := Claim(port); !errors.Is(err, ErrTaken) {
		t.Errorf("got %v", err)
	}
}

func TestClaimKeepsThePort(t *testing.T) {
	onLocalhost := ListenShared(t, "127.0.0.1:0")
	port := portOf(onLocalhost)
	claim(t, port, port)
	onLocalhost.Close()
	if l, err := net.Listen("tcp", fmt.Sprint(":", port)); err == nil {
		l.Close()
		t.Error("a program can begin to listen on all addresses")
	}
}

func TestClaimAvoidsUsedNetworks(t *testing.T) {
	first := claim(t)
	if claim(t).N == first.N {
		t.Error("a network was claimed twice")
	}
	ListenShared(t, fmt.Sprintf("127.%d.7.7:0", first.N))
	first.Close()
	if claim(t).N == first.N {
		t.Error("a network with another program's listener was claimed")
	}
}
