package sim

import (
	"strings"
	"testing"
)

// A member that loses its leader ends the link under a running check. The reason is that loss, not the closed connection.
func TestCheckOnEndedLinkNamesItsCause(t *testing.T) {
	Run(t, Config{}, func(w *World) {
		w.Crash(w.M1)
		w.Crash(w.M3)
		w.Sleep(2500 * ms)
		w.Proxy.CheckMembers()

		w.Until("m2 has failed its check", func() bool { return w.Proxy.Endpoint(w.M2).Why != "" })
		why := w.Proxy.Endpoint(w.M2).Why.String()
		w.Expect(strings.Contains(why, "no leader"), "the reason is %q", why)
	})
}
