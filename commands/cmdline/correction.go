package cmdline

import (
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/discover/prose"
)

// A correction reads a refused line as it was probably meant, with the help of the table of habits.
type correction struct {
	line  *Line // only its Path is used
	items []item
	tail  []string // "--" and what follows

	hints   []prose.Text
	unknown []string // flags that no habit explains
	isEtcds bool     // the line has a command of etcd or etcdctl
	isStuck bool     // there is no line to suggest
}

// An item is a flag with its value, or an argument.
type item struct {
	name     string // "" for an argument
	value    string
	hasValue bool
}

// correct returns the hint for a line that was refused because of a flag, or of an argument if flag is "". It
// returns "" if that is no known mistake. If possible, the hint ends with the line in which all mistakes are corrected.
func (l *Line) correct(flag string) prose.Text {
	c := &correction{line: &Line{Path: l.Path[:1:1]}}
	if err := c.read(l.words); err != nil {
		return console.Hint(err)
	} else if len(c.line.Command().Subcommands) > 0 {
		return ""
	}
	summary := prose.Text("write it like this")
	for _, one := range c.items {
		if h := c.habitOf(one); h != nil && h.command != "" {
			c.line.Path, summary = pathTo(l.Path[0], "proxy "+h.command), h.hint
			c.say(h.hint)
		}
	}
	var words []string
	for _, one := range c.items {
		words = append(words, c.fix(one)...)
	}
	if len(c.hints) == 0 || slices.Contains(c.unknown, flag) {
		return ""
	}
	isBare := len(words) == 0 && c.line.Command() == l.Command()
	words = slices.Concat(strings.Fields(c.line.Name()), words, c.tail)
	if c.isStuck || isBare || slices.ContainsFunc(words, secret.MatchString) || !isValid(l.Path[0], words[1:]) {
		return prose.Join(c.hints, "; ")
	}
	if len(c.hints) == 1 && !c.isEtcds {
		summary = c.hints[0]
	}
	return prose.F("%s: `%s`", summary, console.Quote(words...))
}

// secret matches a flag for a password, and a URL that contains one.
var secret = regexp.MustCompile(`^-.*password(=|$)|:[^/]*@`)

func isValid(program *cli.Command, words []string) bool {
	l := newLine(program, nil) // without words, an error isn't corrected again
	return l.parse(words) == nil && !l.hasExtraArgument()
}

// read finds the command, and sorts the other words into items. Unlike Parse, it accepts all flags everywhere.
func (c *correction) read(words []string) error {
	program := c.line.Path[0]
	for len(words) > 0 && words[0] != "--" && !c.line.Command().SkipFlagParsing {
		word, isEarly := words[0], len(c.line.Command().Subcommands) > 0
		words = words[1:]
		switch path := c.line.pathAfter(word); {
		case isFlag(word):
			one := item{}
			one.name, one.value, one.hasValue = strings.Cut(word, "=")
			one.name = flagName(one.name)
			mayHaveValue, isKnown := c.takesValue(one.name)
			if !isKnown || one.name == "" { // so the next word can be anything
				c.unknown, c.isStuck = append(c.unknown, one.name), true
				return nil
			} else if mayHaveValue && !one.hasValue && len(words) > 0 {
				one.value, one.hasValue, words = words[0], true, words[1:]
			}
			c.items = append(c.items, one)
		case c.isEtcds && isIn(etcdSubcommands, word):
		case !isEarly:
			c.addArgument(word)
		case path != nil:
			c.line.Path = path
		case oneMemberHint(word, words) == "" && etcdCommands[word] != "":
			c.line.Path, c.isEtcds = pathTo(program, etcdCommands[word]), true
			c.say(prose.F("use `%s`", c.line.Name()))
		default:
			return c.line.unknownCommand(word, words)
		}
	}
	c.tail = words
	return nil
}

// addArgument adds an argument. Several URLs become one list.
func (c *correction) addArgument(word string) {
	last := &item{}
	if len(c.items) > 0 {
		last = &c.items[len(c.items)-1]
	}
	if last.name == "" && slices.Contains(kindsOf(last.value), aURL) && slices.Contains(kindsOf(word), aURL) {
		last.value += "," + word
		return
	}
	if (last.name == "user" || last.name == "u") && !strings.Contains(last.value, ":") {
		c.isStuck = true // the word may be a password
	}
	c.items = append(c.items, item{value: word})
}

// takesValue reports whether a flag is followed by a value, according to the command, the habits or any other command.
func (c *correction) takesValue(name string) (yes, isKnown bool) {
	if flag, _ := c.line.find(name); flag != nil {
		return takesValue(flag), true
	} else if i := slices.IndexFunc(habits, func(h habit) bool { return h.isFor(name) }); i >= 0 {
		return !habits[i].isSwitch, true
	}
	if flag := c.line.findAnywhere(name); flag != nil {
		return takesValue(flag), true
	}
	return false, name == "help" || name == "h"
}

// habitOf returns the habit that explains an item, or nil.
func (c *correction) habitOf(one item) *habit {
	switch {
	case c.accepts(one):
		return nil
	case one.name == "":
		return c.line.habit(kindsOf(one.value)...)
	}
	return c.line.habit(one.name)
}

func (c *correction) accepts(one item) bool {
	if one.name == "" {
		return c.line.Command().ArgsUsage != ""
	}
	flag, _ := c.line.find(one.name)
	return flag != nil
}

// fix returns the words that should stand for an item.
func (c *correction) fix(one item) []string {
	switch h := c.habitOf(one); {
	case c.accepts(one):
		return c.words(one)
	case h == nil:
		c.unknown, c.isStuck = append(c.unknown, one.name), true
		return nil
	case h.isUnneeded:
		c.say(prose.F("leave out %s, because %s", Dashed(one.name), h.hint))
		return nil
	default:
		c.say(h.hint)
		switch name, value, hasValue := strings.Cut(h.flag, "="); {
		case hasValue:
			return c.words(item{name: name, value: value, hasValue: true})
		case name != "":
			return c.words(item{name: name, value: one.value, hasValue: one.hasValue || one.name == ""})
		case h.isArgument && one.hasValue:
			return c.fix(item{value: one.value})
		}
		c.isStuck = c.isStuck || !h.isArgument
		return nil
	}
}

// words returns an item as people would type it. A user has no password, so the command asks for it.
func (c *correction) words(one item) []string {
	if one.name == "user" {
		one.value, _, _ = strings.Cut(one.value, ":")
	}
	switch flag, _ := c.line.find(one.name); {
	case one.name == "":
		return []string{one.value}
	case !one.hasValue:
		return []string{Dashed(one.name)}
	case !takesValue(flag):
		return []string{Dashed(one.name) + "=" + one.value}
	}
	return []string{Dashed(one.name), one.value}
}

func (c *correction) say(hint prose.Text) {
	if !slices.Contains(c.hints, hint) {
		c.hints = append(c.hints, hint)
	}
}

// pathTo returns the Path of a command such as "proxy members", or nil.
func pathTo(program *cli.Command, name string) []*cli.Command {
	path := []*cli.Command{program}
	for word := range strings.SplitSeq(name, " ") {
		sub := path[len(path)-1].Command(word)
		if sub == nil {
			return nil
		}
		path = append(path, sub)
	}
	return path
}
