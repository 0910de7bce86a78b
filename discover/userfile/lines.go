package userfile

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// This file finds and quotes the line that an error is about.

// Find returns the number of the first line that matches, beginning at the line from. It returns 0 if there is none.
func (f File) Find(pattern *regexp.Regexp, from int) int {
	for i, line := range strings.Split(f.Text, "\n") {
		if i+1 >= from && pattern.MatchString(line) {
			return i + 1
		}
	}
	return 0
}

// FindSetting returns the number of the last line that sets a variable or a flag to a value, or 0. In a manifest, the
// value may be on the next line.
func (f File) FindSetting(name, value string) (number int) {
	setting := regexp.MustCompile(`^([^#;]*[^#;\w-])?` + regexp.QuoteMeta(string([]rune(name))) + `([^\w-]|$)`) // a pattern must be UTF-8
	lines := strings.Split(f.Text+"\n", "\n")
	for i, line := range lines[:len(lines)-1] {
		if name != "" && setting.MatchString(line) && strings.Contains(line+lines[i+1], value) {
			number = i + 1
		}
	}
	return number
}

// Cite returns the end of a message about a line, with its invisible characters and without its secrets:
//
//	(line 3: "\tproxy: on")
//
// It begins with a space, and is "" if there is no such line.
func (f File) Cite(number int) string {
	lines := strings.Split(f.Text, "\n")
	if number < 1 || number > len(lines) {
		return ""
	}
	line := lines[number-1]
	public := f.publicLength(lines[:number])
	line = secretInLine.ReplaceAllString(line[:public], "$1***$2$3") + fmt.Sprintf("%.12s", visible.ReplaceAllString(line[public:], "***"))
	return fmt.Sprintf(" (line %d: %s)", number, strconv.Quote(shorten(line)))
}

var (
	// settingLine matches a line that begins with a key, a flag, a variable or [Section]. Unlike user:password, that is no secret.
	settingLine = regexp.MustCompile(`(?m)^[^\w\n]*(export )?([^\s:]+(:(\s|\pZ|$)|":| [:=] )|\[\w+\]$|[a-z]+-[a-z-]+[:=]|--[a-z]|[A-Z]+_\w+ *=)`)
	// secretName matches a name whose value may be a secret. The path of a discovery URL is a token.
	secretName = regexp.MustCompile(`(?i)(pas|pw|word|secret|token|user|credential|\bvalue)[\w-]*["']?[:= ]*|discovery["']?[:= ]+|PRIVATE KEY`)
	// anyName matches the name (group 2) before a value.
	anyName = regexp.MustCompile(`^\W*(export )?([\w.-]+)["']? *[:=] *`)
	// harmlessName matches the names whose values are shown, and the scheme of a URL. Another program may keep a secret under any other name.
	harmlessName = regexp.MustCompile(`(?i)(urls|client.url|peer.url|endpoints|cluster|state|name|file|dir|path|cert|cert.auth|tls|cors|cluster.id|proxy|level|timeout|interval|wait|version|kind|image|command|^https?|^unixs?)$`)
	// secretFile matches a Secret of Kubernetes, and a binary file, which may be a key.
	secretFile = regexp.MustCompile(`(?s)kind: Secret|([\x00-\x08].*){3}`)
	// secretInLine matches the login in a URL, and base64.
	secretInLine = regexp.MustCompile(`(://).*(@)|[^\s"',=[]+(@)|[A-Za-z0-9+/]{44,}`)
	pemMarker    = regexp.MustCompile(`^\W*(-----(BEGIN|END) [A-Z0-9 ]+-----)+`)
	visible      = regexp.MustCompile(`[\pL\pM\pN\pP\pS ]+`)
	invisible    = regexp.MustCompile(`[\pC\x{fffd}]|[^\PZ ]`)
)

// publicLength returns how many bytes at the start of the last of the lines are no secret.
func (f File) publicLength(lines []string) int {
	line := lines[len(lines)-1]
	if marker := pemMarker.FindString(line); marker != "" {
		return len(marker)
	}
	// A file without settings may be a password or a key that was named by mistake.
	if !settingLine.MatchString(f.Text) || secretFile.MatchString(f.Text) {
		return 0
	}

	// Any other line continues the setting or the PEM block above it.
	for i := len(lines) - 1; i >= 0 && !settingLine.MatchString(line); i-- {
		if secretStart(lines[i]) > 0 {
			return 0
		}
		if settingLine.MatchString(lines[i]) {
			break
		}
	}
	return cmp.Or(secretStart(line), len(line))
}

// secretStart returns the position in a line after which there may be a secret, or 0.
func secretStart(line string) int {
	if name := anyName.FindStringSubmatch(line); name != nil && !harmlessName.MatchString(name[2]) {
		return len(name[0])
	}
	if name := secretName.FindStringIndex(line); name != nil {
		return name[1]
	}
	return 0
}

// shorten returns at most 80 characters of a line, among them its first invisible one.
func shorten(line string) string {
	const limit, before = 80, 40
	if at := invisible.FindStringIndex(line); at != nil && at[1] > limit {
		line = "…" + strings.ToValidUTF8(line[at[0]-before:at[0]], "") + line[at[0]:]
	}
	if start := fmt.Sprintf("%.*s", limit, line); start != line {
		return start + "…"
	}
	return line
}
