package console

import (
	"regexp"
	"slices"
	"strings"

	"github.com/olekukonko/tablewriter/pkg/twwarp"
	"github.com/olekukonko/tablewriter/pkg/twwidth"
)

// Wrap breaks a text into lines of at most width columns, unless a single word or flag is longer. If
// width is 0, it returns the text.
func Wrap[T ~string](text T, width int) T {
	if width == 0 {
		return text
	}
	var lines []string
	for line := range strings.SplitSeq(holdQuoted(string(text)), "\n") {
		if twwidth.Width(line) <= width {
			lines = append(lines, line)
			continue
		}
		for _, words := range twwarp.WrapWords(units(line), 1, width, 1e5) {
			line := strings.Join(words, " ")
			if twwidth.Width(line) <= width || !strings.Contains(line, " --") {
				lines = append(lines, line)
				continue
			}
			if last := len(words) - 1; last > 0 && strings.Contains(words[last], " --") { // a command begins its own line
				lines, line = append(lines, strings.Join(words[:last], " ")), words[last]
			}
			lines = append(lines, continued(line, width)...)
		}
	}
	return T(release.Replace(strings.Join(lines, "\n")))
}

// quotedWord matches a word that Quote has put in single quotes.
var quotedWord = regexp.MustCompile(`(?m)(?:^|[ =]|\$\(printf )'(?:'\\''|[^'\n])*'\B`)

// hold replaces the characters at which a line may be broken with others of the same width, and release undoes that.
// These are noncharacters, which no Text contains.
var (
	hold    = strings.NewReplacer(" ", "\ufdd0", ";", "\ufdd1")
	release = strings.NewReplacer("\ufdd0", " ", "\ufdd1", ";")
)

// holdQuoted keeps each quoted word in one piece: a line break or a backslash would become a part of it.
func holdQuoted(text string) string {
	return quotedWord.ReplaceAllStringFunc(text, func(word string) string { return word[:1] + hold.Replace(word[1:]) })
}

var (
	// commandStart matches a text that begins with a command that people copy.
	commandStart = regexp.MustCompile(`^(?:etcdops (?:(?:proxy|member|demo|etcd|version|completion|help)\b|-)|kill \d|rm /|(?:etcdctl|base64 -di|curl|dig|expand -i|iconv|journalctl|ls|mv|openssl|sed|ss|ssh-keygen|systemctl) )`)
	// commandEnd matches the punctuation or the word with which a sentence continues after a command.
	commandEnd = regexp.MustCompile(`;|\w[?,.:] | (?:and|for|if|in|on|or|shows|to|with) `)
	firstWord  = regexp.MustCompile(`^\S+`)
)

// units splits a line into what Wrap keeps on one line: words and commands.
func units(line string) (list []string) {
	for line = strings.TrimSpace(line); line != ""; {
		unit := firstWord.FindString(line)
		if commandStart.MatchString(line) {
			unit = firstCommand(line)
		}
		list, line = append(list, unit), strings.TrimSpace(line[len(unit):])
	}
	return list
}

// firstCommand returns the command with which a text begins, and the punctuation after it.
func firstCommand(text string) string {
	for _, end := range commandEnd.FindAllStringIndex(text, -1) {
		switch before := text[:end[0]]; {
		case text[end[0]] != ' ':
			return strings.TrimSpace(text[:end[1]])
		case !strings.HasPrefix(text[end[1]:], "-"): // before a flag, the word is a name or a value
			return before
		}
	}
	return text
}

// continued breaks a command before its flags and pipes, and elsewhere if that isn't enough. Each line but the
// last ends with a backslash.
func continued(command string, width int) (lines []string) {
	fits := func(text string) bool { return twwidth.Width(text+` \`) <= width }
	var parts []string
	for _, part := range splitBefore(command, " -", " | ") {
		if len(parts) == 0 || fits(" "+part) {
			parts = append(parts, part)
		} else {
			parts = append(parts, splitBefore(part, " ")...)
		}
	}
	line := parts[0]
	for _, part := range parts[1:] {
		if !fits(line + part) {
			lines, line = append(lines, line+` \`), " "
		}
		line += part
	}
	return append(lines, line)
}

// splitBefore splits a text into parts that begin with one of the separators, except the first.
func splitBefore(text string, separators ...string) (parts []string) {
	from := 0
	for i := 1; i < len(text); i++ {
		if slices.ContainsFunc(separators, func(s string) bool { return strings.HasPrefix(text[i:], s) }) {
			parts, from = append(parts, text[from:i]), i
		}
	}
	return append(parts, text[from:])
}

// indented returns a command that stands alone, in lines of at most width columns. If width is 0, it is one line.
func indented(command string, width int) string {
	const indent = "  "
	if width == 0 || twwidth.Width(indent+command) <= width {
		return indent + command
	}
	return indent + release.Replace(strings.Join(continued(holdQuoted(command), width-len(indent)), "\n"+indent))
}
