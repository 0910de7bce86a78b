package dial

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestRace(t *testing.T) {
	for _, c := range []struct {
		addresses, err string
		took           time.Duration
	}{
		{"good silent", "", 0},
		{"refused good", "", 0},
		{"silent silent good", "", 2 * attemptDelay},
		{"far silent silent", "", 900 * time.Millisecond},
		{"silent far", "", attemptDelay + 900*time.Millisecond},
		{"silent silent", "silent", attemptDelay + time.Second},
		{"silent refused", "refused", time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			conn, err := race(t.Context(), strings.Fields(c.addresses), connectByName)
			if took := time.Since(start); took != c.took || (conn != nil) != (c.err == "") || err != nil && err.Error() != c.err {
				t.Errorf("%s: error %v after %v, want %q after %v", c.addresses, err, took, c.err, c.took)
			}
		})
	}
}

func connectByName(ctx context.Context, address string) (net.Conn, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(map[string]time.Duration{"far": 900 * time.Millisecond, "silent": time.Second}[address]):
	}
	if address == "silent" || address == "refused" {
		return nil, errors.New(address)
	}
	conn, _ := net.Pipe()
	return conn, nil
}

func TestInterleave(t *testing.T) {
	var ips []net.IPAddr
	for _, ip := range strings.Fields("::1 ::2 ::3 ::4 127.0.0.1 127.0.0.2") {
		ips = append(ips, net.IPAddr{IP: net.ParseIP(ip)})
	}
	if got, want := strings.Join(interleave(ips, "1"), " "), "[::1]:1 127.0.0.1:1 [::2]:1 127.0.0.2:1 [::3]:1 [::4]:1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// A machine without IPv6 fails at once for that family, which says nothing about the member.
func TestRaceReturnsTheTellingError(t *testing.T) {
	for _, errs := range [][3]error{ // those of two addresses, and the result
		{syscall.ENETUNREACH, syscall.ETIMEDOUT, syscall.ETIMEDOUT},
		{syscall.ECONNREFUSED, syscall.ENETUNREACH, syscall.ECONNREFUSED},
		{syscall.ENETUNREACH, syscall.ENETUNREACH, syscall.ENETUNREACH},
		{syscall.ECONNREFUSED, ErrNotNear, ErrNotNear},
		{ErrNotNear, syscall.ECONNREFUSED, ErrNotNear},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, err := race(t.Context(), []string{"0", "1"}, func(_ context.Context, address string) (net.Conn, error) { return nil, errs[address[0]-'0'] })
			if !errors.Is(err, errs[2]) {
				t.Errorf("%v: got %v", errs[:2], err)
			}
		})
	}
}
