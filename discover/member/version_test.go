package member

import "testing"

func TestParseVersion(t *testing.T) {
	for text, want := range map[string]string{
		"3.5.21": "3.5.21", "3.10": "3.10.0", "3.6.0-rc.0": "3.6.0", "3.5.21-k3s1": "3.5.21", "3.5.21+git.a_b": "3.5.21",
		"3.4.23~deb12": "3.4.23", "3.6-pre": "3.6.0", "": "0.0.0", "3": "0.0.0", "not_decided": "0.0.0",
	} {
		if got := ParseVersion(text).String(); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestIsVersionIn(t *testing.T) {
	for text, want := range map[string]bool{"3.4.40": false, "3.5.0-alpha.0": true, "3.5": false, "3.5.100": true, "3.6.0-rc.0": false, "": false} {
		if got := IsVersionIn(text, "3.5", "3.6"); got != want {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
