package commands

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/scripts/testkit/screentest"
)

func TestCommandsPage(t *testing.T) {
	env, _, _ := testEnv()
	screentest.Compare(t, "../docs/reference/commands.md", commandsPage(program(newApp(env))))
}

// commandsPage returns the manual's page of all commands, flags and exit codes, in Markdown.
func commandsPage(program *cli.Command) string {
	var index [][2]string
	var details []string
	explained, noted := map[[2]string]string{}, map[string]bool{}
	for _, command := range commandRows(program, "") {
		name, usage := command[0], command[1]
		index = append(index, [2]string{commandLink(name), usage})
		d := commandEntry{cmdline.DescribeAll(program, name)}
		if noted[d.Note] {
			d.Note = ""
		}
		noted[d.Note] = true
		d.omitRepeatedFlags(name, explained)
		details = append(details, "## "+name, d.markdown())
	}
	return paragraphs(
		"# Commands and flags",
		"<!-- made from the help: go test ./commands -run TestCommandsPage -update -->",
		markdownTable("Command", index),
		"The word `proxy` may be left out before each of its commands, and `member list` is `proxy members`.\n"+
			"As in etcdctl, flags such as `--endpoints` may stand before the command. `--color` works with all commands.",
		"The command `help` has more examples, and these topics: "+strings.Join(slices.Sorted(maps.Keys(cmdline.Topics)), ", ")+".",
		cmdline.Topics["exit-codes"],
		paragraphs(details...),
	) + "\n"
}

// commandRows returns the name and the usage of each command that has no subcommands.
func commandRows(command *cli.Command, prefix string) (rows [][2]string) {
	for _, sub := range command.VisibleCommands() {
		if len(sub.Subcommands) > 0 {
			rows = append(rows, commandRows(sub, prefix+sub.Name+" ")...)
		} else {
			rows = append(rows, [2]string{prefix + sub.Name, sub.Usage})
		}
	}
	return rows
}

// commandEntry is the part of the page about one command.
type commandEntry struct{ cmdline.Description }

// maxNamedFlags is how many flags of another command the page names.
const maxNamedFlags = 4

// omitRepeatedFlags replaces the rows that the page already has with their names. explained has the command that
// first had each row. The usual flags become the first rows of the table "Flags".
func (d *commandEntry) omitRepeatedFlags(command string, explained map[[2]string]string) {
	var own []cmdline.Section
	repeated := map[string][]string{}
	for _, s := range d.Sections {
		for _, row := range s.Rows {
			switch first, name := explained[row], strings.TrimSuffix(strings.Fields(row[0])[0], ","); {
			case first == "":
				title := strings.Replace(s.Title, "Usual flags", "Flags", 1)
				i := slices.IndexFunc(own, func(s cmdline.Section) bool { return s.Title == title })
				if i < 0 {
					i, own = len(own), append(own, cmdline.Section{Title: title})
				}
				own[i].Rows = append(own[i].Rows, row)
				explained[row] = command
			case name != "--color":
				repeated[first] = append(repeated[first], "`"+name+"`")
			}
		}
	}
	var lines []string
	for _, first := range slices.Sorted(maps.Keys(repeated)) {
		names := repeated[first]
		if len(names) > maxNamedFlags {
			names = append(names[:maxNamedFlags], "and others in `--help-all`")
		}
		lines = append(lines, strings.Join(names, ", ")+" ("+commandLink(first)+")")
	}
	if len(lines) > 0 {
		d.Note = paragraphs("More flags: "+strings.Join(lines, ";\n")+".", d.Note)
	}
	d.Sections = own
}

func commandLink(name string) string {
	return fmt.Sprintf("[%s](#%s)", name, strings.ReplaceAll(name, " ", "-"))
}

// usage returns the synopsis and the first example; the help has the others. It leaves out a synopsis that only repeats the command's name.
func (d commandEntry) usage() string {
	var lines []string
	if !strings.HasSuffix(d.Synopsis, " [flags]") {
		lines = append(lines, d.Synopsis, "")
	}
	for line := range strings.SplitSeq(d.Examples, "\n") {
		lines = append(lines, strings.TrimPrefix(line, "  "))
		if !strings.HasSuffix(line, `\`) {
			break
		}
	}
	return strings.Join(lines, "\n")
}

func (d commandEntry) markdown() string {
	parts := []string{"```text\n" + d.usage() + "\n```", console.Wrap(markdownEscapes.Replace(d.Text()), 110)}
	for _, s := range d.Sections {
		var rows [][2]string
		for _, row := range s.Rows {
			rows = append(rows, [2]string{"`" + row[0] + "`", row[1]})
		}
		parts = append(parts, markdownTable(s.Title, rows))
	}
	return paragraphs(append(parts, d.Note)...)
}

var markdownEscapes = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`, " _", ` \_`)

// markdownTable returns a table whose left cells are Markdown, and whose right cells are plain text.
func markdownTable(title string, rows [][2]string) string {
	lines := []string{"| " + title + " | Meaning |", "|---|---|"}
	for _, row := range rows {
		lines = append(lines, "| "+row[0]+" | "+markdownEscapes.Replace(row[1])+" |")
	}
	return strings.Join(lines, "\n")
}

func paragraphs(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), "\n\n")
}
