package cmdline

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
)

// Reference returns the manual's page of all commands, flags and exit codes, in Markdown.
func Reference(program *cli.Command) string {
	var index [][2]string
	var details []string
	start := describeAll(program, "proxy start")
	for _, leaf := range leaves(program, "") {
		index = append(index, [2]string{fmt.Sprintf("[%s](#%s)", leaf.name, strings.ReplaceAll(leaf.name, " ", "-")), leaf.Usage})
		d := describeAll(program, leaf.name)
		if d.synopsis != start.synopsis {
			d.shortenFlagsOf(start)
		}
		details = append(details, "## "+leaf.name, d.markdown())
	}
	return paragraphs(
		"# Commands and flags",
		"<!-- made from the help: go test ./commands -run TestCommandsPage -update -->",
		markdownTable("Command", index),
		"The word `proxy` may be left out before each of its commands, and `member list` is `proxy members`.\n"+
			"As in etcdctl, flags such as `--endpoints` may stand before the command.",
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

// shortenFlagsOf replaces the rows of flags that "proxy start" explains in the same words with their names.
func (d *description) shortenFlagsOf(start description) {
	var own []section
	var shared []string
	for _, s := range d.sections {
		for _, row := range s.rows {
			if slices.ContainsFunc(start.sections, func(s section) bool { return slices.Contains(s.rows, row) }) {
				shared = append(shared, "`"+strings.Fields(row[0])[0]+"`")
			} else {
				own = addRow(own, s.title, row[0], row[1])
			}
		}
	}
	d.sections = own
	if shared != nil {
		d.note = paragraphs(console.Wrap("As in [proxy start](#proxy-start): "+strings.Join(shared, ", ")+".", 110), d.note)
	}
}

// markdown leaves out the examples, because the guides have tested ones.
func (d description) markdown() string {
	parts := []string{"```text\n" + d.synopsis + "\n```", console.Wrap(markdownEscapes.Replace(d.text), 110)}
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
