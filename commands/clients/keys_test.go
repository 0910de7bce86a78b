package clients

import (
	"strings"
	"testing"

	"etcdops/discover/quote"
	"etcdops/proxy/traffic"
)

func TestEscape(t *testing.T) {
	for key, want := range map[string]string{
		`/a "b"`:             `/a "b"`,
		"/größe/鍵":           "/größe/鍵",
		`\"\x41\`:            `\\"\\x41\\`,
		"\x00\n\x1b[2J\x7f":  `\x00\n\x1b[2J\x7f`,
		"\u0085\u009b":       `\u0085\u009b`,
		"\u202e\u2066\u200f": `\u202e\u2066\u200f`,
		"\u2028\U000e0001":   `\u2028\U000e0001`,
		"\x9b\xff\xe9\x8d":   `\x9b\xff\xe9\x8d`,
	} {
		if back, err := parseKey(want); quote.Key(key) != want || string(back) != key || err != nil {
			t.Errorf("%q is escaped as %s, and %s is parsed as %q, %v", key, quote.Key(key), want, back, err)
		}
	}
	for n := range 1 << 16 {
		key := string([]byte{byte(n >> 8), byte(n)})
		if back, err := parseKey(quote.Key(key)); string(back) != key || err != nil {
			t.Fatalf("%q comes back as %q, %v", key, back, err)
		}
	}
	for _, text := range []string{`\`, `\x1`, `\q`} {
		if key, err := parseKey(text); err == nil {
			t.Errorf("%s is parsed as %q", text, key)
		}
	}
}

func TestPrefixOf(t *testing.T) {
	long := strings.Repeat("k", maxPrefixLen)
	for _, c := range []struct{ key, end, selected, want string }{
		{"", "", "", ""},
		{"/", "", "", "/"},
		{"/a", "", "", "/a"},
		{"/a/b", "", "", "/a/"},
		{"/a/b/c/d", "", "", "/a/b/"},
		{"a:b:c", "", "", "a:b:"},
		{"/a/b/c/d/e", "", "/a/b/", "/a/b/c/"},
		{"/a/b/c", "", "/a/b/", "/a/b/c"},
		{"/a/", "/a0", "/a/b/c/", "/a/"},
		{zero, zero, "", allKeys},
		{long + "/a", "", "", long},
	} {
		if got := prefixOf(&traffic.Record{Key: []byte(c.key), End: []byte(c.end)}, len(c.selected)); string(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
