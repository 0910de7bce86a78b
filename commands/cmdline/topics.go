package cmdline

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/docs"
)

// Topics maps each word that "etcdops help" accepts to its text, in Markdown.
var Topics = map[string]string{
	"trouble":       markdownSection(docs.Trouble, "Symptoms"),
	"database-full": markdownSection(docs.Trouble, "Database full"),
	"no-quorum":     markdownSection(docs.Trouble, "Without a quorum"),
	"lost-data":     markdownSection(docs.Trouble, "Lost or damaged data"),
	"new-address":   markdownSection(docs.Trouble, "A new address"),
	"slow":          markdownSection(docs.Trouble, "Slow requests"),
	"data-differs":  markdownSection(docs.Trouble, "Data differs"),
	"split":         markdownSection(docs.Trouble, "Split cluster"),
	"load":          markdownSection(docs.Trouble, "Who loads my etcd?"),
	"who-changed":   markdownSection(docs.Trouble, "Who changed this key?"),
	"undelete":      markdownSection(docs.Trouble, "Deleted keys"),
	"restart":       markdownSection(docs.Maintenance, "Restarting members"),
	"upgrade":       markdownSection(docs.Maintenance, "Upgrading etcd"),
	"backup":        markdownSection(docs.Maintenance, "Backups"),
	"backup-timer":  markdownSection(docs.Maintenance, "A daily backup"),
	"replace":       markdownSection(docs.Promote, "Replacing a member"),
	"restore":       markdownSection(docs.Restore, "Restoring a snapshot"),
	"certificates":  markdownSection(docs.Security, "Renewing certificates"),
	"platforms":     markdownSection(docs.Kubernetes, "On kubeadm, k3s and RKE2"),
	"exit-codes":    exitCodesSection(),
}

// otherExitCodes names the commands to which console.ExitCodes doesn't apply.
const otherExitCodes = "The commands etcd, etcdctl, etcdutl, member start and demo -- COMMAND exit with\nthe code of the program that they run."

func exitCodes() (rows [][2]string) {
	for _, exit := range console.ExitCodes {
		rows = append(rows, [2]string{strconv.Itoa(exit.Code), exit.Meaning})
	}
	return rows
}

func exitCodesSection() string {
	text := "## Exit codes\n\n| Code | Meaning |\n|---|---|\n"
	for _, row := range exitCodes() {
		text += "| " + row[0] + " | " + row[1] + " |\n"
	}
	return text + "\n" + otherExitCodes
}

func topicNames() []string { return slices.Sorted(maps.Keys(Topics)) }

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
	return flagspec.Nearest(word, topicNames())
}

// printTopic prints a topic. Outside its tables, the lines are already short enough for a terminal.
func (h help) printTopic(name string) {
	var lines []string
	var table [][2]string
	inScreen := false // a screen needs all columns, so it has fences instead of an indent
	for line := range strings.SplitSeq(Topics[name]+"\n", "\n") {
		if strings.HasPrefix(line, "|") {
			left, right, _ := strings.Cut(plainText(strings.Trim(line, "| ")), " | ")
			table = append(table, [2]string{left, right})
			continue
		}
		if table != nil {
			lines, table = append(lines, columns(table[2:], 0, h.width)...), nil // without the header
		}

		switch {
		case strings.HasPrefix(line, "```"):
			inScreen = !inScreen
			continue
		case inScreen || strings.HasPrefix(line, "    "): // screens and code blocks are printed as they are
		case strings.HasPrefix(line, "#"):
			line = string(h.Out.Strong.Sprint(strings.TrimLeft(line, "# ")))
		default:
			line = plainText(line)
		}
		lines = append(lines, line)
	}

	fmt.Fprint(h.Stdout, strings.Join(lines, "\n"))
	if h.StdoutWidth > 0 && len(lines) > 24 { // its beginning may have left the screen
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
// is followed by that page's name, unless the link's text is that name, or the command for a topic.
func plainText(line string) string {
	line = markdownLink.ReplaceAllStringFunc(line, func(link string) string {
		parts := markdownLink.FindStringSubmatch(link)
		if text, page := parts[1], parts[2]; !strings.HasSuffix(text, page) && !strings.HasPrefix(text, "`etcdops help ") {
			return text + " (" + page + ")"
		}
		return parts[1]
	})
	return strings.NewReplacer("`", "", "**", "").Replace(line)
}
