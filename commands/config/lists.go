package config

import (
	"regexp"
	"strings"

	"etcdops/commands/console"
)

// SplitList returns the items of a list in the form a,b or ["a", "b"], without spaces around them and without empty ones.
func SplitList(text string) (list []string) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	for item := range strings.SplitSeq(text, ",") {
		if item = unquote(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}

var (
	// otherSeparator matches what people put between items instead of a comma, and the start of a comment.
	otherSeparator = regexp.MustCompile(`[\s\pZ\p{Cf};|，；、#]`)
	// itemName matches the NAME= before a URL. A member's name may contain separators.
	itemName = regexp.MustCompile(`^[^#/:=][^/:=]*=\s*`)
)

// CheckList returns a usage error if a list has another separator than the comma. Its items would be taken for one.
func CheckList(where, text string) error {
	for _, item := range SplitList(text) {
		item = itemName.ReplaceAllString(item, "")
		isSocket := strings.HasPrefix(item, "unix") && strings.Count(item, "://") == 1        // its path may contain anything
		isPlaceholder := templateSyntax.MatchString(item) || variableSyntax.MatchString(item) // see placeholderIn
		if separator := otherSeparator.FindString(item); separator != "" && !isSocket && !isPlaceholder {
			return console.UsageError("put only commas between the items: a,b", "%s: %q doesn't separate the items of a list", where, separator)
		}
	}
	return nil
}

// checkList is like CheckList for the value of any option. Paths and common names may contain separators.
func (o *option) checkList(given Value) error {
	if o.kind != kindList || o.name == "log-outputs" || o.name == "peer-cert-allowed-cn" {
		return nil
	}
	return CheckList(given.Where, given.Text)
}
