package console

import (
	"regexp"
	"slices"
	"strings"

	"github.com/olekukonko/tablewriter/pkg/twwarp"
)

// Wrap breaks a text into lines of at most width columns, unless a single word or flag is longer. A
// command that Textf has marked stays on one line, or continues with backslashes. If width is 0, Wrap only removes
// the marks.
func Wrap[T ~string](text T, width int) T {
	if width == 0 {
		return T(release.Replace(string(text)))
	}
	var lines []string
	for line := range strings.SplitSeq(holdQuoted(string(text)), "\n") {
		if Width(unmarked(line)) <= width {
			lines = append(lines, line)
			continue
		}
		for _, words := range twwarp.WrapWords(units(line), 1, width, 1e5) {
			line := strings.Join(words, " ")
			if Width(line) <= width || !strings.Contains(line, " --") {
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

// These are noncharacters, which are escaped in all text from others.
const (
	heldSpace   = "\ufdd0" // a space at which no line is broken
	commandMark = "\ufdd1" // before and after a command
)

var release = strings.NewReplacer(heldSpace, " ", commandMark, "")

func unmarked(text string) string { return strings.ReplaceAll(text, commandMark, "") }

// holdQuoted keeps each quoted word in one piece: a line break or a backslash would become a part of it.
func holdQuoted(text string) string {
	return quotedWord.ReplaceAllStringFunc(text, func(word string) string { return word[:1] + strings.ReplaceAll(word[1:], " ", heldSpace) })
}

// units splits a line into what Wrap keeps on one line: words, and commands with the punctuation around them.
func units(line string) (list []string) {
	inCommand := false
	for _, word := range strings.Split(line, " ") {
		if inCommand {
			list[len(list)-1] += " " + unmarked(word)
		} else if word != "" {
			list = append(list, unmarked(word))
		}
		inCommand = inCommand != (strings.Count(word, commandMark)%2 == 1)
	}
	return list
}

// continued breaks a command before its flags and pipes, and elsewhere if that isn't enough. Each line but the
// last ends with a backslash.
func continued(command string, width int) (lines []string) {
	fits := func(text string) bool { return Width(text+` \`) <= width }
	var parts []string
	for _, part := range splitBefore(command, " -", " | ", " && ") {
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

// CommandLine returns an indented command that can be pasted, in lines of at most width columns.
func CommandLine(command string, width int) Text {
	return Text(indented(string(Escape(command)), width))
}

// indented returns a command that stands alone, in lines of at most width columns. If width is 0, it is one line.
func indented(command string, width int) string {
	const indent = "  "
	if width == 0 || Width(indent+command) <= width {
		return indent + command
	}
	var lines []string
	width -= len(indent)
	for part := range strings.SplitAfterSeq(holdQuoted(command), " && ") { // a line that ends with && needs no backslash
		part = strings.TrimSuffix(part, " ")
		if last := len(lines) - 1; last >= 0 && Width(lines[last]+" "+part) <= width {
			lines[last] += " " + part
		} else {
			lines = append(lines, continued(part, width)...)
		}
	}
	return indent + release.Replace(strings.Join(lines, "\n"+indent))
}
