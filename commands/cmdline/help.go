package cmdline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
)

// PrintHelp prints a line's topic, or the help of its command. Without --help-all, the help fits on one screen.
func PrintHelp(c *console.Console, l *Line) {
	h := help{c, cmp.Or(c.StdoutWidth, 80)}
	if l.topic != "" {
		h.printTopic(l.topic)
		return
	}

	d := describe(l)
	if len(l.Command().Subcommands) == 0 {
		h.paragraph("Usage: " + d.Synopsis)
	}
	if d.summary != "" {
		h.paragraph(d.summary)
	}
	if d.Examples != "" {
		h.title("Examples")
		fmt.Fprintln(c.Stdout, d.Examples) // not wrapped, so that they can be pasted
	}

	if len(l.Command().Subcommands) > 0 {
		h.printCommands(d.Sections)
	} else {
		h.printFlags(d.Sections)
	}

	if l.HelpAll && d.details != "" {
		h.paragraph("\n" + d.details)
	}
	if len(l.Path) == 1 { // the list of all commands leaves no room for an empty line
		h.paragraph(d.Note)
	} else if d.Note != "" {
		h.paragraph("\n" + d.Note)
	}
}

// Description is the documentation of a command, for its help, its man page and the manual.
type Description struct {
	Synopsis, Examples string
	summary, details   string    // the first paragraph, and the rest
	Sections           []Section // the lists of commands or flags
	Note               string    // the text after the sections
}

// Text returns the summary and the details.
func (d Description) Text() string { return strings.TrimSpace(d.summary + " " + d.details) }

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// describe reads a command's Description, which has a summary, and may continue with a paragraph of details, with
// "Usual flags:" and their names, and with "Examples:".
func describe(l *Line) Description {
	command := l.Command()
	text, examples, _ := strings.Cut(command.Description, "Examples:")
	text, usual, _ := strings.Cut(text, "Usual flags:")
	summary, details, _ := strings.Cut(text, "\n\n")
	d := Description{Synopsis: l.Name(), summary: oneLine(summary), details: oneLine(details), Examples: strings.Trim(examples, "\n")}

	switch {
	case len(command.Subcommands) > 0:
		d.Synopsis += " COMMAND"
		for _, leaf := range leaves(command, "") {
			switch leaf.name {
			case "etcd": // these three share a row, so that the list fits on one screen
				d.Sections = addRow(d.Sections, leaf.Category, "etcd|etcdctl|etcdutl", "etcd's own programs; etcdctl finds the cluster")
			case "etcdctl", "etcdutl":
			default:
				d.Sections = addRow(d.Sections, leaf.Category, leaf.name, leaf.Usage)
			}
		}
		d.Note = d.Synopsis + " --help shows a command's flags and examples."
		if len(l.Path) == 1 {
			d.Note += "\nGuides: " + l.Name() + " help trouble, restart, upgrade, backup, restore or exit-codes."
		}
	case !command.SkipFlagParsing:
		d.Synopsis += " [flags]"
		d.addFlags(l, strings.Fields(usual))
	}
	if command.ArgsUsage != "" {
		d.Synopsis += " " + command.ArgsUsage
	}
	return d
}

// DescribeAll describes a command, such as "proxy start", with all its flags.
func DescribeAll(program *cli.Command, command string) Description {
	l, _ := Parse(program, append(strings.Fields(command), "--help-all")) // can't fail: the command exists
	return describe(l)
}

type help struct {
	*console.Console
	width int
}

func (h help) paragraph(text string) { fmt.Fprintln(h.Stdout, console.Wrap(text, h.width)) }

func (h help) title(text string) { fmt.Fprintf(h.Stdout, "\n%s\n", h.Out.Strong.Sprint(text)) }

// Section is a list of commands or flags. Each row has a name and its meaning.
type Section struct {
	Title string
	Rows  [][2]string
}

// addRow adds a row to the section with this title, and creates the section if necessary.
func addRow(sections []Section, title, left, right string) []Section {
	i := slices.IndexFunc(sections, func(s Section) bool { return s.Title == title })
	if i < 0 {
		i, sections = len(sections), append(sections, Section{Title: title})
	}
	sections[i].Rows = append(sections[i].Rows, [2]string{left, right})
	return sections
}

func (h help) printFlags(sections []Section) {
	for _, s := range sections {
		h.title(s.Title)
		fmt.Fprintln(h.Stdout, strings.Join(columns(s.Rows, 0, h.width), "\n"))
	}
}

// printCommands puts the titles beside the commands, so that all fit on one screen.
func (h help) printCommands(sections []Section) {
	var titleWidth, nameWidth int
	for _, s := range sections {
		titleWidth = max(titleWidth, len(s.Title))
		for _, row := range s.Rows {
			nameWidth = max(nameWidth, len(row[0]))
		}
	}

	for _, s := range sections {
		for _, line := range columns(s.Rows, nameWidth, h.width-titleWidth) {
			fmt.Fprintf(h.Stdout, "%s%*s%s\n", h.Out.Strong.Sprint(s.Title), titleWidth-len(s.Title), "", line)
			s.Title = ""
		}
	}
}

// columns returns the lines of two columns. The left one has at least leftWidth, and the right one is wrapped.
func columns(rows [][2]string, leftWidth, width int) (lines []string) {
	var list []console.Definition
	for _, row := range rows {
		list = append(list, console.Definition{Term: row[0], Text: console.Escape(row[1])})
	}
	for _, line := range console.Definitions(list, leftWidth, width) {
		lines = append(lines, string(line))
	}
	return lines
}

// leaf is a command without subcommands.
type leaf struct {
	*cli.Command
	name string // such as "proxy start"
}

func leaves(command *cli.Command, prefix string) (found []leaf) {
	for _, sub := range command.VisibleCommands() {
		if len(sub.Subcommands) > 0 {
			found = append(found, leaves(sub, prefix+sub.Name+" ")...)
		} else {
			found = append(found, leaf{sub, prefix + sub.Name})
		}
	}
	return found
}

// addFlags adds the flags of a line's command, and those of the program. The usual flags come first. Without
// --help-all, the other flags are only named, and those with a category are left out.
func (d *Description) addFlags(l *Line, usual []string) {
	for _, name := range usual {
		flag, _ := l.find(name)
		d.addFlag("Usual flags", flag)
	}

	var more []string
	for _, flag := range slices.Concat(l.Command().Flags, l.Path[0].Flags) {
		name, category := flag.Names()[0], flag.(cli.CategorizableFlag).GetCategory()
		switch {
		case slices.Contains(usual, name): // it is already listed
		case !isVisible(flag):
			d.Note = "The other flags of an etcd member are accepted, but ignored by the proxy."
		case l.HelpAll || len(usual) == 0:
			d.addFlag(cmp.Or(category, "Flags"), flag)
		case category == "" && name != colorFlag:
			more = append(more, flagspec.Dashed(name))
		}
	}

	if len(usual) > 0 && !l.HelpAll {
		d.Note = "--help-all explains " + english.WordSeries(append(more, "more"), "and") + "."
	}
}

func (d *Description) addFlag(title string, flag cli.Flag) {
	documented := flag.(cli.DocGenerationFlag)
	d.Sections = addRow(d.Sections, title, flagSyntax(documented), flagUsage(documented))
}

// flagSyntax returns the syntax of a flag, such as "-o, --output FORMAT".
func flagSyntax(flag cli.DocGenerationFlag) string {
	names := flag.Names()
	syntax := flagspec.Dashed(names[0])
	if len(names) > 1 && len(names[1]) == 1 { // more names would make the column too wide
		syntax = flagspec.Dashed(names[1]) + ", " + syntax
	}
	if flag.TakesValue() {
		placeholder := "VALUE"
		if _, after, found := strings.Cut(flag.GetUsage(), "`"); found {
			placeholder, _, _ = strings.Cut(after, "`")
		}
		syntax += " " + placeholder
	}
	return syntax
}

func flagUsage(flag cli.DocGenerationFlag) string {
	usage := strings.ReplaceAll(flag.GetUsage(), "`", "")
	var notes []string
	if choice, ok := flag.(*flagspec.Choice); ok {
		notes = append(notes, strings.Join(choice.Values, "|"))
	}
	if value := flag.GetValue(); flag.TakesValue() && !slices.Contains([]string{"", "0", "0s"}, value) {
		notes = append(notes, "default "+value)
	}
	if len(notes) > 0 {
		usage += " (" + strings.Join(notes, "; ") + ")"
	}
	return strings.TrimSpace(usage)
}
