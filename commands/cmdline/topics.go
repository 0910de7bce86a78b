package cmdline

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"etcdops/docs"
)

// topics maps each word that "etcdops help" accepts to a heading in docs/trouble.md.
var topics = map[string]string{
	"trouble":       "Symptoms",
	"database-full": "Database full",
	"no-quorum":     "Without a quorum",
	"lost-data":     "Lost or damaged data",
	"platforms":     "On kubeadm, k3s and RKE2",
	"slow":          "Slow requests",
	"data-differs":  "Data differs",
	"split":         "Split cluster",
	"load":          "Who loads my etcd?",
	"who-changed":   "Who changed this key?",
	"restart":       "Restarting members",
}

func topicNames() []string { return slices.Sorted(maps.Keys(topics)) }

// takesTopic reports whether the next word on the line may be a topic.
func (l *Line) takesTopic() bool { return l.Help && len(l.Path) == 1 && l.topic == "" }

// nearTopic returns the topic that a word probably stands for, or "". The word may also be one part
// of a topic, such as "quorum".
func nearTopic(word string) string {
	for _, name := range topicNames() {
		if slices.Contains(strings.Split(name, "-"), word) {
			return name
		}
	}
	return Nearest(word, topicNames())
}

// printTopic prints a topic's section. Its lines are already short enough for a terminal.
func (h help) printTopic(name string) {
	section := markdownSection(docs.Trouble, topics[name])
	inScreen := false // a screen needs all columns, so it has fences instead of an indent
	for line := range strings.Lines(section) {
		switch line = strings.TrimSuffix(line, "\n"); {
		case line == "```":
			inScreen = !inScreen
			continue
		case inScreen || strings.HasPrefix(line, "    "): // printed as they are
		case strings.HasPrefix(line, "#"):
			line = string(h.Out.Strong.Sprint(strings.TrimLeft(line, "# ")))
		default:
			line = plainText(line)
		}
		fmt.Fprintln(h.Stdout, line)
	}
	if h.StdoutWidth > 0 && strings.Count(section, "\n") >= 23 { // its beginning may have left the screen
		fmt.Fprintln(h.Stdout, "\n"+h.Out.Faint.Sprint("To read this from the top: etcdops help "+name+" | less"))
	}
}

// markdownSection returns the second-level heading with this title, and the text up to the next one.
func markdownSection(page, title string) string {
	heading := "## " + title + "\n"
	_, text, _ := strings.Cut(page, "\n"+heading)
	text, _, _ = strings.Cut(text, "\n## ")
	return heading + strings.TrimRight(text, "\n")
}

var markdownLink = regexp.MustCompile(`\[([^]]*)\]\(([^)#]*)[^)]*\)`)

// plainText removes Markdown's markup from a line, without making it longer. A link to another page
// is followed by that page's name, unless the name is the link's text.
func plainText(line string) string {
	line = markdownLink.ReplaceAllStringFunc(line, func(link string) string {
		parts := markdownLink.FindStringSubmatch(link)
		if text, page := parts[1], parts[2]; !strings.HasSuffix(text, page) {
			return text + " (" + page + ")"
		}
		return parts[1]
	})
	return strings.NewReplacer("`", "", "**", "").Replace(line)
}
