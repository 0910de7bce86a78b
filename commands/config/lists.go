package config

import (
	"regexp"
	"strings"
	"unicode"

	"etcdops/commands/cmdline"
)

// splitAtCommas splits a text at commas, trims spaces and drops empty parts. It is for lists whose items may contain
// spaces.
func splitAtCommas(text string) []string {
	return trimmed(strings.Split(text, ","), strings.TrimSpace)
}

// splitNames splits a list whose items contain no separator. It also accepts the form ["a", "b"].
func splitNames(text string) []string {
	return trimmed(strings.FieldsFunc(withoutBrackets(text), func(r rune) bool { return r == ',' || isSeparator(r) }), unquote)
}

// SplitURLs splits a list of URLs, each of which may be only HOST:PORT, or follow NAME=. A comma always ends an item.
// Other separators only do after a URL, because names and the paths of sockets may contain them. SplitURLs also accepts the
// form ["a", "b"].
func SplitURLs(text string) (list []string) {
	for part := range strings.SplitSeq(withoutBrackets(text), ",") {
		start, last := 0, "" // of the current item; its last word
		isSocket := false
		for _, at := range listWord.FindAllStringIndex(part, -1) {
			word := part[at[0]:at[1]]
			if (urlLike.MatchString(word) && isSocket) || (urlLike.MatchString(last) && !isSocket) {
				list, start, isSocket = append(list, part[start:at[0]]), at[0], false
			}
			last, isSocket = word, isSocket || socketURL.MatchString(word)
		}
		list = append(list, part[start:])
	}
	return trimmed(list, trimURL)
}

// trimURL returns an item without separators and quotes, or "" if it is a comment.
func trimURL(item string) string {
	item = unquote(strings.TrimFunc(item, isSeparator))
	switch name, url, _ := strings.Cut(item, "="); {
	case strings.HasPrefix(item, "#"):
		return ""
	case unquote(url) != strings.TrimSpace(url):
		return name + "=" + unquote(url)
	}
	return item
}

// separators are what people put between items, apart from commas and white space.
const separators = ";|，；、\u200b\ufeff"

var (
	listWord  = regexp.MustCompile(`[^\s\v\x85\pZ` + separators + `]+`)
	urlLike   = regexp.MustCompile(`://|:\d+/?["']?$`)
	socketURL = regexp.MustCompile(`\bunixs?://`)
)

func isSeparator(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(separators, r) }

func withoutBrackets(text string) string {
	text = strings.TrimSpace(text)
	if len(text) > 1 && text[0] == '[' && text[len(text)-1] == ']' {
		return text[1 : len(text)-1]
	}
	return text
}

// trimmed returns the items that aren't empty after trim, or nil.
func trimmed(list []string, trim func(string) string) (kept []string) {
	for _, item := range list {
		if item = trim(item); item != "" {
			kept = append(kept, item)
		}
	}
	return kept
}

// split splits the text of an option that is a list.
func (o *option) split(text string) []string {
	switch {
	case cmdline.IsURLList(o.name):
		return SplitURLs(text)
	case o.name == "log-outputs", o.name == "peer-cert-allowed-cn":
		return splitAtCommas(text)
	}
	return splitNames(text)
}
