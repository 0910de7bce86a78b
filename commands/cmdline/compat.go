package cmdline

import (
	"strconv"

	"github.com/urfave/cli/v2"

	"etcdops/commands/compat"
	"etcdops/commands/console"
)

// AddFormer adds the flags in compat.Names to a command and its subcommands. Help and
// completion don't show them. name is the command's full name.
func AddFormer(command *cli.Command, name string) {
	for _, row := range compat.Of(name, compat.Switch, compat.Setting) {
		command.Flags = append(command.Flags, &cli.BoolFlag{Name: row.Name, Hidden: true, Category: formerCategory})
	}
	for _, row := range compat.Of(name, compat.Flag) {
		command.Flags = append(command.Flags, &cli.StringFlag{Name: row.Name, Hidden: true, Category: formerCategory})
	}
	for _, sub := range command.Subcommands {
		AddFormer(sub, name+" "+sub.Name)
	}
}

// formerCategory tells former flags from the other hidden ones.
const formerCategory = "former"

// applyFormer does what compat.Names says about a flag and its value.
func (l *Line) applyFormer(name, value string) error {
	row, found := compat.Find(l.Name(), name, compat.Switch, compat.Flag)
	switch isOn, _ := strconv.ParseBool(value); {
	case !found, row.Kind == compat.Switch && !isOn, value == "", value == "0": // these were the defaults
	case row.Effect == compat.Nothing:
		l.Notes.Add(Dashed(name), row.Now, row.Hint)
	case row.Effect == compat.Error:
		return console.UsageError(row.Hint, "%s was removed: %s", Dashed(name), row.Now)
	}
	return nil
}
