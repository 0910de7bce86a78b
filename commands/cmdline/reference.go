package cmdline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
)

// Reference returns the manual's page of all commands, flags and exit codes, in Markdown.
func Reference(program *cli.Command) string {
	var index [][2]string
	var details []string
	for _, leaf := range leaves(program, "") {
		index = append(index, [2]string{fmt.Sprintf("[%s](#%s)", leaf.name, strings.ReplaceAll(leaf.name, " ", "-")), leaf.Usage})
		details = append(details, "## "+leaf.name, describeAll(program, leaf.name).markdown())
	}
	return paragraphs(
		"# Commands and flags",
		"<!-- made from the help: go test ./commands -run TestCommandsPage -update -->",
		markdownTable("Command", index),
		"The word `proxy` may be left out before "+english.WordSeries(shortcuts, "and")+".\n"+
			"As in etcdctl, flags such as `--endpoints` may stand before the command.",
		"The command `help` also has these topics: "+strings.Join(topicNames(), ", ")+".",
		exitCodesSection(),
		paragraphs(details...),
	) + "\n"
}

// otherExitCodes names the commands to which console.ExitCodes doesn't apply.
const otherExitCodes = "The commands etcd, etcdctl, member start and demo -- COMMAND exit with the code\nof the program that they run."

func exitCodes() (rows [][2]string) {
	for _, exit := range console.ExitCodes {
		rows = append(rows, [2]string{strconv.Itoa(exit.Code), exit.Meaning})
	}
	return rows
}

func exitCodesSection() string {
	return paragraphs("## Exit codes", markdownTable("Code", exitCodes()), otherExitCodes)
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

func paragraphs(texts ...string) string { return strings.TrimSpace(strings.Join(texts, "\n\n")) }
