package quote

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"unicode/utf8"
)

// texts maps texts to their form for people.
var texts = map[string]string{
	"":                       "",
	"m1":                     "m1",
	`Köln 東京 "a" 'b' \n �`:   `Köln 東京 "a" 'b' \n �`,
	"m3;$(echo x) `y` * !1":  "m3;$(echo x) `y` * !1",
	"m2\x1b[31m":             `m2\x1b[31m`,
	"a\nb\r\tc\x7f":          `a\nb\r\tc\x7f`,
	"\u009b2J\u202eab\u2028": `\u009b2J\u202eab\u2028`,
	"\U000e0041":             `\U000e0041`,
	"\x9b\xff":               `\x9b\xff`,
	"-%s\\n'\"$(x)\a1":       `-%s\n'"$(x)\a1`,
	"--name=a \x1b":          `--name=a \x1b`,
}

func TestText(t *testing.T) {
	for text, want := range texts {
		if got := Text(text); got != want || Text(got) != got {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestJSONKeepsValues(t *testing.T) {
	for text := range texts {
		encoded, _ := json.Marshal(text)
		got, value := JSON(string(encoded)), ""
		if err := json.Unmarshal([]byte(got), &value); err != nil || Text(got) != got || value != text && utf8.ValidString(text) {
			t.Errorf("%q: %s is read as %q, %v", text, got, value, err)
		}
	}
}

func TestShellReadsTheSameWords(t *testing.T) {
	paste := func(shell, word string) {
		line := Shell("printf", "<%s>", word, "end")
		got, err := exec.Command(shell, "-c", line).Output()
		if err != nil || string(got) != "<"+word+"><end>" || Text(line) != line {
			t.Errorf("%s read %q from %q, %v", shell, got, line, err)
		}
	}
	for text := range texts {
		paste("sh", text)
	}
	paste("bash", "a"+strings.Repeat("\n", 2))
}
