package flagspec

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"start", "members", "discover", "o", "proxy-dial-timeout"}
	for name, test := range map[string]struct{ typed, want string }{
		"swapped letters":   {"satrt", "start"},
		"missing letter":    {"member", "members"},
		"missing dash":      {"proxydial-timeout", "proxy-dial-timeout"},
		"nothing like it":   {"zzzzzz", ""},
		"one letter":        {"x", ""},
		"empty":             {"", ""},
		"far, but in order": {"promote", ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Nearest(test.typed, names); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
