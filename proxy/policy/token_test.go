package policy

import "testing"

func TestIsWatchRefused(t *testing.T) {
	for reason, want := range map[string][2]bool{ // without a token, and with one
		"rpc error: code = Unauthenticated desc = etcdserver: invalid auth token": {true, true},
		"rpc error: code = PermissionDenied desc = etcdserver: permission denied": {true, false},
		"mvcc: watcher range is empty":                                            {false, false},
	} {
		answer := []byte(`{"result":{"created":true,"canceled":true,"cancel_reason":"` + reason + `"}}`)
		if got := [2]bool{IsWatchRefused(answer, false), IsWatchRefused(answer, true)}; got != want {
			t.Errorf("%s: got %v", reason, got)
		}
	}
}
