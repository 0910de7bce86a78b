package probe

import "testing"

func TestChecksTokensWithoutAuth(t *testing.T) {
	for version, want := range map[string]bool{
		"3.3.27": true, "3.4.0": true, "3.4.27": true, "3.5.0-rc.1": true, "3.5.9": true,
		"3.4.28": false, "3.4.100": false, "3.5.10": false, "3.6.0": false, "3.10.1": false, "4.0.0": false,
		"": false, "3.5": false, "unknown": false,
	} {
		if got := checksTokensWithoutAuth(version); got != want {
			t.Errorf("%q: got %v, want %v", version, got, want)
		}
	}
}
