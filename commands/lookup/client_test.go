package lookup

import (
	"strings"
	"testing"

	"etcdops/commands/lookup/local"
)

func TestClientURL(t *testing.T) {
	for _, tc := range []struct {
		listeners           string
		wantsTLS, isAutoTLS bool
		want                string
	}{
		{listeners: "https://a:1 unix:///s http://b:2 http://c:3", want: "http://b:2"},
		{listeners: "https://a:1 unix:///s", want: "unix:///s"},
		{listeners: "http://b:2 https://a:1", wantsTLS: true, want: "https://a:1"},
		{listeners: "unix://s:0", want: "unix:///proc/7/cwd/s:0"},
		{listeners: "https://[::]:1", want: "https://127.0.0.1:1"},
		{listeners: "https://0.0.0.0:1", isAutoTLS: true, want: "https://0.0.0.0:1"},
	} {
		if got := local.DialURL(preferredURL(strings.Fields(tc.listeners), tc.wantsTLS), 7, tc.isAutoTLS); got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}
