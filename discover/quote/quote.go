// Package quote keeps text that others have chosen, such as a member's name or URL, from acting on a terminal or
// a shell. [Text] is for people, [JSON] for programs, and [Shell] for commands that are pasted.
//
// Keep such text exact until it leaves the program. Package commands/console calls Text for all that it prints.
package quote

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Text writes invalid UTF-8 and characters that aren't printable as in Go: \n, \x1b, \u202e. That includes all
// control characters, and those that change the direction of text. Backslashes stay as they are, so a second call
// changes nothing.
func Text(text string) string {
	return replaceUnprintable(text, func(char string) string { return strings.Trim(strconv.Quote(char), `"`) })
}

// Key is like Text for one of etcd's keys, but also doubles backslashes, so that no two keys look the same.
func Key(key string) string {
	if !strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' || r == '\\' }) {
		return key
	}
	quoted := strconv.Quote(key)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// JSON writes the characters that aren't printable, but that encoders leave as they are, as \u202e. The values
// stay the same. It also works for lines of other text, and keeps their tabs and line breaks.
func JSON(text string) string {
	return replaceUnprintable(text, func(char string) (escaped string) {
		if char == "\n" || char == "\t" {
			return char
		}
		for _, unit := range utf16.Encode([]rune(char)) {
			escaped += fmt.Sprintf(`\u%04x`, unit)
		}
		return escaped
	})
}

// replaceUnprintable replaces each character that isn't printable, and each byte that isn't UTF-8.
func replaceUnprintable(text string, replace func(char string) string) string {
	var result strings.Builder
	copied := 0
	for i := 0; i < len(text); {
		char, size := utf8.DecodeRuneInString(text[i:])
		if !strconv.IsPrint(char) || (char == utf8.RuneError && size == 1) {
			result.WriteString(text[copied:i] + replace(text[i:i+size]))
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return result.String() + text[copied:]
}

var (
	plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	flagName  = regexp.MustCompile(`^--[\w-]+=`)
)

// Shell returns a command line from which a POSIX shell reads exactly these words. It is printable, so Text
// doesn't change it.
func Shell(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = word
		if !plainWord.MatchString(word) {
			flag := flagName.FindString(word)
			quoted[i] = flag + Word(word[len(flag):])
		}
	}
	return strings.Join(quoted, " ")
}

// Word is Shell for one word, but always uses quotes.
func Word(word string) string {
	if Text(word) == word {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	// Not every sh knows $'\033'. But there is no other way to end a word with a line break: $(…) removes it.
	if start, found := strings.CutSuffix(word, "\n"); found {
		return Word(start) + `$'\n'`
	}
	var format strings.Builder
	for i, b := range []byte(word) {
		if b == '%' || (b == '-' && i == 0) || !plainWord.Match([]byte{b}) {
			fmt.Fprintf(&format, `\%03o`, b)
		} else {
			format.WriteByte(b)
		}
	}
	return `"$(printf '` + format.String() + `')"`
}

// OneLine joins the lines of a text, such as the message of an error from errors.Join.
func OneLine[T ~string](text T) T {
	var lines []string
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return T(strings.Join(lines, "; "))
}
