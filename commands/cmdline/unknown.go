package cmdline

import (
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/discover/prose"
)

func (l *Line) unknownCommand(word string, next []string) error {
	program, names := l.Path[0], map[string]string{}
	for _, leaf := range slices.Backward(slices.Concat(leaves(l.Command(), strings.TrimPrefix(l.Name()+" ", program.Name+" ")), leaves(program, ""))) {
		names[leaf.Name] = leaf.name
	}

	near, hint := etcdCommands[word], prose.F("run `%s` to list all commands", l.Name())
	if near == "" {
		near = names[flagspec.Nearest(word, slices.Sorted(maps.Keys(names)))]
	}
	if topic := nearTopic(word); Topics[word] != "" || (near == "" && topic != "" && l.takesTopic()) {
		near = "help " + topic
	}

	switch forOne := oneMemberHint(word, next); {
	case forOne != "":
		hint = forOne
	case isIn(etcdctlCommands, word):
		hint = "use etcdctl for that; `etcdops etcdctl` runs it with this machine's endpoint and certificates"
	case word == "stop" || word == "restart":
		hint = prose.F("for the service: `systemctl %s etcdops`; otherwise, Ctrl-C or SIGTERM stops a proxy", word)
	case near != "":
		hint = prose.F("did you mean `%s %s`? Or %s", program.Name, near, hint)
	case l.takesTopic():
		hint = prose.F("the topics are %s; %s", english.WordSeries(topicNames(), "and"), hint)
	}

	if l.takesTopic() {
		return console.UsageError(hint, "unknown command or topic %q", word)
	}
	return console.Fail(console.ExitUsage, &prose.Error{Text: prose.F("unknown command %q for `%s`", word, l.Name())}, hint)
}

// EtcdArgs stands for etcd's own flags in a command's ArgsUsage.
const EtcdArgs = "etcd's flags"

func (l *Line) unknownFlag(written, name string) error {
	var hint prose.Text
	owners, takesEtcds := l.owners(name), strings.Contains(l.Command().ArgsUsage, EtcdArgs)
	switch near, usual := flagspec.Nearest(name, l.flagNames()), l.habitHint(name); {
	case strings.HasPrefix(l.Command().ArgsUsage, "-- "):
		hint = prose.F("put etcd's own flags after --, for example: `%s -- --name m1`", l.Name())
	case usual != "":
		hint = usual
	case slices.Contains(visible(l.Command()), name):
		hint = prose.F("did you mean `%s %s`?", l.Name(), name)
	case len(owners) > 0 && (!takesEtcds || !slices.Contains(owners, "`etcdops proxy start`")): // "proxy start" shares most flags with etcd
		hint = prose.F("%s is a flag of %s", flagspec.Dashed(name), prose.Text(english.WordSeries(owners, "and")))
	case near != "" && len(owners) == 0:
		hint = prose.F("did you mean %s?", flagspec.Dashed(near))
	case takesEtcds:
		hint = prose.F("put etcd's own flags after --; see the others with: `%s --help`", l.Name())
	}
	return console.Fail(console.ExitUsage, &prose.Error{Text: prose.F("unknown flag %s for `%s`", written, l.Name())}, hint)
}

// owners returns the commands whose help shows a flag, in backticks.
func (l *Line) owners(name string) (commands []string) {
	for _, other := range leaves(l.Path[0], l.Path[0].Name+" ") {
		if flag, _ := (&Line{Path: []*cli.Command{other.Command}}).find(name); flag != nil && isVisible(flag) {
			commands = append(commands, "`"+other.name+"`")
		}
	}
	return commands
}

// flagNames returns the long names of the flags that can be given, without dashes.
func (l *Line) flagNames() []string {
	var names []string
	for _, command := range slices.Backward(l.Path) {
		for _, flag := range command.VisibleFlags() {
			names = append(names, flag.Names()[0])
		}
	}
	return append(names, "help", "help-all")
}

func visible(command *cli.Command) []string {
	var names []string
	for _, sub := range command.VisibleCommands() {
		names = append(names, sub.Name)
	}
	return names
}
