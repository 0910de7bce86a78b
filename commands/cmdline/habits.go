package cmdline

import (
	"slices"
	"strings"

	"etcdops/discover/prose"
)

// A habit is something that people type because it works with etcdctl, or with another command.
type habit struct {
	typed    string // names of flags, or kinds of arguments, separated by spaces
	commands string // in which it is corrected, separated by spaces; "" = all
	isSwitch bool   // the flags have no value, unless it follows "="

	// One of these corrects the line. Without any, people have to decide, and only get the hint.
	flag       string // use this flag, or FLAG=VALUE, if the command has it
	command    string // use this command
	isArgument bool   // the flag's value is an argument
	isUnneeded bool   // leave the flag out; the hint is the reason

	needs string // a flag that the command must have for the hint to be true
	hint  prose.Text
}

// Kinds of arguments, for commands that take none. No flag has such a name.
const (
	aPeerURL = "PEER-URL"
	aURL     = "URL" // also a peer URL
	aPath    = "PATH"
	aWord    = "WORD" // any argument
)

const (
	// sourceFlags choose a cluster, or are needed to connect to it.
	sourceFlags = "endpoints endpoint initial-cluster discovery-srv d cacert cert key insecure-skip-tls-verify"
	loginFlags  = "user u password password-file"
	// localCommands only work through the control socket.
	localCommands = "clients requests promote demote accept-cluster"
)

// habits is only used for what a command doesn't accept. The first row that fits counts.
var habits = []habit{
	{typed: "json", isSwitch: true, flag: "output=json", hint: "use --output json"},
	{typed: "json", isSwitch: true, flag: "log-format=json", hint: "use --log-format json"},
	{typed: "wide", isSwitch: true, commands: "status members clients requests", flag: "output=wide", hint: "use --output wide"},
	{typed: "format", flag: "output", hint: "use --output, or -o"},
	{typed: "u", flag: "user", hint: "use --user"},
	{typed: "d", flag: "discovery-srv", hint: "use --discovery-srv"},
	{typed: "endpoint", flag: "endpoints", hint: "use --endpoints"},
	{typed: "dial-timeout", flag: "proxy-dial-timeout", hint: "use --proxy-dial-timeout"},
	{typed: "client-urls", flag: "advertise-client-urls", commands: "promote", hint: "use --advertise-client-urls"},
	{typed: "name", commands: "promote", isArgument: true, hint: "write the name without --name"},
	{typed: "learner", isSwitch: true, commands: "promote", isUnneeded: true, hint: "the member always joins as a learner"},
	{typed: "prefix", isSwitch: true, commands: "requests clients", isArgument: true, hint: "use --key PREFIX"},
	{typed: "follow f watch", isSwitch: true, commands: "requests", isUnneeded: true, hint: "the command runs until Ctrl-C"},
	{typed: "follow f", isSwitch: true, flag: "watch", hint: "use --watch"},
	{typed: "cluster", isSwitch: true, commands: "members", isUnneeded: true, hint: "all members are asked"},
	{typed: "cluster", isSwitch: true, commands: "defrag", isUnneeded: true, hint: "it works on all members"},
	{typed: "move-leader", isSwitch: true, commands: "defrag", isUnneeded: true, hint: "the leader always hands over first"},
	{typed: "continue", isSwitch: true, commands: "defrag", isUnneeded: true, hint: "each run skips the members that are done"},
	{typed: "force", isSwitch: true, commands: "defrag", hint: "--yes skips the question, and --allow-downtime also blocks a member that the quorum needs"},
	{typed: "command-timeout keepalive-time keepalive-timeout", isUnneeded: true, hint: "etcdops has its own time limits"},
	{typed: "insecure-transport insecure-discovery", isSwitch: true, isUnneeded: true, hint: "https in a URL turns on TLS"},

	{typed: "password", needs: "password-file", hint: "write the password to a file, and use --user NAME --password-file FILE; with --user alone, a terminal asks for it"},
	{typed: "insecure-skip-tls-verify", isSwitch: true, needs: "tls-server-name", hint: "certificates are always checked: use --cacert FILE, and --tls-server-name NAME if they are for another name"},
	{typed: sourceFlags + " " + loginFlags + " cluster may-stop measure " + aURL, commands: "status", command: "members", hint: "status is about this machine's proxy; for a cluster, use the command members"},
	{typed: sourceFlags + " " + aURL, commands: localCommands, hint: "this command uses the proxy on its own machine, and that proxy's connections: run it there, with --data-dir DIR if there are several"},
	{typed: loginFlags, commands: "start discover clients requests accept-cluster", hint: "this command doesn't log in to etcd: leave out the user and the password"},

	{typed: aPeerURL, flag: "initial-cluster", hint: "put --initial-cluster before peer URLs"},
	{typed: aURL, flag: "endpoints", hint: "put --endpoints before client URLs"},
	{typed: aWord, commands: "requests clients", flag: "key", hint: "use --key PREFIX"},
	{typed: aPath, flag: "data-dir", commands: "start status members", hint: "put --data-dir before a data directory"},
	{typed: aWord, commands: "status members", hint: "`etcdops proxy members` shows all members; to ask whether one may stop, add --may-stop NAME"},
	{typed: aWord, commands: "defrag", hint: "the command chooses the members itself; --dry-run shows them"},
	// Without the argument, the line would demote this machine, which may be the wrong one.
	{typed: aWord + " name", commands: "demote", hint: removeHint},
}

const removeHint prose.Text = "on the machine of that member, run: `etcdops proxy demote`; if the machine is lost, `etcdops proxy members` prints the command that removes it"

// habit returns the row for a flag's name or for the kinds of an argument, or nil.
func (l *Line) habit(typed ...string) *habit {
	has := func(flag string) bool {
		name, _, _ := strings.Cut(flag, "=")
		found, _ := l.find(name)
		return name == "" || found != nil
	}
	for i, h := range habits {
		if slices.ContainsFunc(typed, h.isFor) && (h.commands == "" || isIn(h.commands, l.Command().Name)) && has(h.flag) && has(h.needs) {
			return &habits[i]
		}
	}
	return nil
}

func (h habit) isFor(typed string) bool { return isIn(h.typed, typed) }

func isIn(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// kindsOf returns the kinds of an argument.
func kindsOf(argument string) []string {
	hasPort := func(port string) bool { return strings.HasSuffix(strings.TrimSuffix(argument, "/"), ":"+port) }
	isURL := !strings.HasPrefix(argument, "/") && (strings.Contains(argument, "://") || hasPort("2379") || hasPort("2380"))
	switch {
	case isURL && (strings.Contains(argument, "=") || hasPort("2380")):
		return []string{aPeerURL, aURL, aWord}
	case isURL:
		return []string{aURL, aWord}
	case strings.Contains(argument, "/") || strings.HasSuffix(argument, ".etcd"):
		return []string{aPath, aWord}
	}
	return []string{aWord}
}

// etcdCommands maps commands of etcd and etcdctl to ours.
var etcdCommands = map[string]string{
	"list": "proxy members", "add": "proxy promote", "endpoint": "proxy members", "health": "proxy members",
	"gateway": "proxy start", "grpc-proxy": "proxy start",
}

// etcdSubcommands may follow those.
const etcdSubcommands = "health status start"

// etcdctlCommands are commands of etcdctl that have no counterpart here, and that any member can serve.
const etcdctlCommands = "alarm auth compaction del downgrade elect get lease lock make-mirror put role txn update user watch"

// oneMemberHints contains the hints for commands of etcdctl that are meant for one certain member, or for
// its files. The proxy is the wrong endpoint for them, because it may pick any member.
var oneMemberHints = map[string]prose.Text{
	"endpoint hashkv":  "ask all members, with --rev during writes: `etcdops etcdctl endpoint hashkv --cluster --command-timeout 10m`",
	"move-leader":      "ask the leader: `etcdops etcdctl --endpoints LEADER_URL move-leader NEW_LEADER_ID`; for URLs and IDs: `etcdops proxy members -o wide`",
	"remove":           removeHint,
	"snapshot":         "to save one: `etcdops etcdctl snapshot save backup.db`",
	"snapshot restore": "that takes several steps: see `etcdops help restore`",
	"snapshot status":  "use etcdutl for that: `etcdops etcdutl snapshot status FILE`",
}

// oneMemberHint returns the entry of oneMemberHints for a command and the words after it, or "".
func oneMemberHint(command string, next []string) prose.Text {
	for _, word := range next { // flags may precede the subcommand
		if hint, ok := oneMemberHints[command+" "+word]; ok {
			return hint
		}
	}
	return oneMemberHints[command]
}
