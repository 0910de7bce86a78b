package cmdline

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
)

// Reference returns the manual's page of all commands, flags and exit codes, in Markdown.
func Reference(program *cli.Command) string {
	var index [][2]string
	var details []string
	explained, noted := map[[2]string]string{}, map[string]bool{}
	for _, leaf := range leaves(program, "") {
		index = append(index, [2]string{commandLink(leaf.name), leaf.Usage})
		d := describeAll(program, leaf.name)
		if noted[d.note] {
			d.note = ""
		}
		noted[d.note] = true
		d.omitRepeatedFlags(leaf.name, explained)
		details = append(details, "## "+leaf.name, d.markdown())
	}
	return paragraphs(
		"# Commands and flags",
		"<!-- made from the help: go test ./commands -run TestCommandsPage -update -->",
		markdownTable("Command", index),
		"The word `proxy` may be left out before each of its commands, and `member list` is `proxy members`.\n"+
			"As in etcdctl, flags such as `--endpoints` may stand before the command. `--color` works with all commands.",
		"The command `help` also has these topics: "+strings.Join(topicNames(), ", ")+".",
		exitCodesSection(),
		paragraphs(details...),
	) + "\n"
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
	return paragraphs("## Exit codes", markdownTable("Code", exitCodes()), otherExitCodes)
}

// maxNamedFlags is how many flags of another command the page names.
const maxNamedFlags = 8

// omitRepeatedFlags replaces the rows that the page already has with their names. explained has the command that
// first had each row. The usual flags become the first rows of the table "Flags".
func (d *description) omitRepeatedFlags(command string, explained map[[2]string]string) {
	var own []section
	repeated := map[string][]string{}
	for _, s := range d.sections {
		for _, row := range s.rows {
			switch first, name := explained[row], strings.TrimSuffix(strings.Fields(row[0])[0], ","); {
			case first == "":
				own, explained[row] = addRow(own, strings.Replace(s.title, "Usual flags", "Flags", 1), row[0], row[1]), command
			case name != flagspec.Dashed(colorFlag):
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
		d.note = paragraphs("More flags: "+strings.Join(lines, ";\n")+".", d.note)
	}
	d.sections = own
}

func commandLink(name string) string {
	return fmt.Sprintf("[%s](#%s)", name, strings.ReplaceAll(name, " ", "-"))
}

// maxExamples is how many of a command's examples the page has. The help has all of them.
const maxExamples = 2

// usage returns the synopsis and the first examples. It leaves out a synopsis that only repeats the command's name.
func (d description) usage() string {
	var lines []string
	if !strings.HasSuffix(d.synopsis, " [flags]") {
		lines = append(lines, d.synopsis, "")
	}
	examples := 0
	for line := range strings.SplitSeq(d.examples, "\n") {
		lines = append(lines, strings.TrimPrefix(line, "  "))
		if !strings.HasSuffix(line, `\`) {
			examples++
		}
		if examples == maxExamples {
			break
		}
	}
	return strings.Join(lines, "\n")
}

func (d description) markdown() string {
	parts := []string{"```text\n" + d.usage() + "\n```", console.Wrap(markdownEscapes.Replace(d.text()), 110)}
	for _, s := range d.sections {
		var rows [][2]string
		for _, row := range s.rows {
			rows = append(rows, [2]string{"`" + row[0] + "`", row[1]})
		}
		parts = append(parts, markdownTable(s.title, rows))
	}
	return paragraphs(append(parts, d.note)...)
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
