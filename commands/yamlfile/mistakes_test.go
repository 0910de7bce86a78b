package yamlfile

import (
	"fmt"
	"strings"
	"testing"
)

// The line with the mistake begins with ">". For most of these, the library names another line, or none.
func TestErrorsNameTheirLine(t *testing.T) {
	for _, text := range []string{
		">a: b: c\nd: e",
		"a:\n  b: c\n>\td: e\nf: g",
		"a: b\n\t# comment\n\t\n>\tc: d",
		"a:\n  b: c\n  d: e\n> f: g\nh: i",
		"a: b\n>   c: d\ne: f",
		"a:\n  - b\n  - c\n>  d: e\nf: g",
		">a: [b\nc: d\ne: f",
		"a: b\n>c: {d: e\nf: g",
		">a: \"b\nc: d\ne: f",
		"a: b\n>c: \"d\ne: f\ng: \"h\"\ni: j",
		"a: b\n>c d\n\ne: f",
		">a b\nc: d",
		"# comment\n>a:\u00a0b\n\nc: d",
		"a:\n>  b:c\n  d: e",
		"a:\n>\u00a0 b:\n  - c\n  d: e",
		"{\n>  // comment\n  \"a\": 1\n}",
		"a: |\n  b\n>c: d: e",
		"a: b\n>c: *d\ne: f",
		"a: b\n>c: \x01\ne: f",
		"a: b\n>c: \"C:\\dir\"\ne: f",
		"a: \"b\n  c\"\nd: [e,\n  f]\n>g: @h\ni: j",
		"a: b\n---\nc: d\n>- e\nf: g",
		">```yaml\na: b\n```",
		"{\n\t\"a\": 1,\n>\t\"b\": \"c\"\n\t\"d\": 3\n}",
		"# K\xf6ln\na: b # \xfc\n>c: K\xf6ln\nd: e",
		"a: |\n  b\n>  \xf6\nc: d",
		"a: b\n>\xf6: d",
	} {
		above, _, _ := strings.Cut(text, ">")
		want := fmt.Sprintf("(line %d: ", 1+strings.Count(above, "\n"))
		for _, form := range []string{text, text + "\n", "\ufeff" + strings.ReplaceAll(text+"\n", "\n", "\r\n")} {
			err := Parse("FILE", []byte(strings.Replace(form, ">", "", 1))).Err
			if err == nil || !strings.HasPrefix(err.Error(), "FILE ") || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v", form, err)
			}
		}
	}
}

func TestPasswordIsNoAnchor(t *testing.T) {
	if err := Parse("FILE", []byte("discovery-password: *hunter2")).Err; err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}
