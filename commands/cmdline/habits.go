package cmdline

import (
	"slices"
	"strings"

	"etcdops/discover/prose"
)

// A habit is something that people type because it works with etcdctl, or with another command.
type habit struct {
	typed    string // names of flags, or kinds of arguments, separated by spaces
	commands string // the commands that the hint is meant for, separated by spaces; "" = all
	needs    string // a flag that the command must have for the hint to be true
	hint     prose.Text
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
	{typed: "json", needs: "output", hint: "use --output json"},
	{typed: "json", needs: "log-format", hint: "use --log-format json"},
	{typed: "wide", commands: "status members clients requests", needs: "output", hint: "use --output wide"},
	{typed: "format", needs: "output", hint: "use --output, or -o"},
	{typed: "u", needs: "user", hint: "use --user"},
	{typed: "d", needs: "discovery-srv", hint: "use --discovery-srv"},
	{typed: "endpoint", needs: "endpoints", hint: "use --endpoints"},
	{typed: "dial-timeout", needs: "proxy-dial-timeout", hint: "use --proxy-dial-timeout"},
	{typed: "client-urls", needs: "advertise-client-urls", commands: "promote", hint: "use --advertise-client-urls"},
	{typed: "name", commands: "promote", hint: "write the name without --name"},
	{typed: "learner", commands: "promote", hint: "leave it out, because the member always joins as a learner"},
	{typed: "open-to", commands: "promote demote", hint: "it is a setting of the proxy: restart that with --open-to, or with open-to in its config file"},
	{typed: "prefix", commands: "requests clients", hint: "use only --key PREFIX"},
	{typed: "prefix", commands: "du undelete", hint: "write the prefix without --prefix"},
	{typed: "rev", needs: "revision", hint: "use --revision"},
	{typed: "depth max-depth d", commands: "du", hint: "leave it out, because large prefixes are opened anyway; to look closer, name a prefix"},
	{typed: "follow f watch", commands: "requests", hint: "leave it out, because the command runs until Ctrl-C"},
	{typed: "follow f", needs: "watch", hint: "use --watch"},
	{typed: "cluster", commands: "members", hint: "leave it out, because all members are asked"},
	{typed: "cluster", commands: "defrag", hint: "leave it out, because defrag always works on all members"},
	{typed: "move-leader", commands: "defrag", hint: "leave it out, because the leader always hands over first"},
	{typed: "continue", commands: "defrag", hint: "leave it out, because each run skips the members that are done"},
	{typed: "force", commands: "defrag", hint: "--yes skips the question, and --allow-downtime also blocks a member that the quorum needs"},
	{typed: "command-timeout keepalive-time keepalive-timeout", hint: "leave it out, because etcdops has its own timeouts"},
	{typed: "insecure-transport insecure-discovery", hint: "leave it out, because https in a URL turns on TLS"},

	// The flags of "etcd grpc-proxy start" and "etcd gateway start".
	{typed: "listen-addr", needs: "listen-client-urls", hint: "use --listen-client-urls with a URL, such as http://127.0.0.1:23790"},
	{typed: "metrics-addr", needs: "listen-metrics-urls", hint: "use --listen-metrics-urls"},
	{typed: "listen-cipher-suites", needs: "cipher-suites", hint: "use --cipher-suites"},
	{typed: "retry-delay", needs: "proxy-failure-wait", hint: "use --proxy-failure-wait"},
	{typed: "endpoints-auto-sync-interval", needs: "proxy-refresh-interval", hint: "use --proxy-refresh-interval"},
	{typed: "advertise-client-url resolver-prefix resolver-ttl", commands: "start", hint: "leave it out, because the proxy doesn't register its address in etcd; give clients a URL from --listen-client-urls"},
	{typed: "dial-keepalive-time dial-keepalive-timeout permit-without-stream", commands: "start", hint: "leave it out, because the proxy checks its connections to the members itself"},
	{typed: "max-send-bytes max-recv-bytes", commands: "start", hint: "leave it out, because the members' --max-request-bytes limits the size of a request"},
	{typed: "experimental-enable-grpc-logging", commands: "start", hint: "leave it out; to see the requests while the proxy runs, use `etcdops proxy requests`"},
	{typed: "namespace experimental-leasing-prefix experimental-serializable-ordering", commands: "start", hint: "this proxy doesn't change requests or responses; if you need this flag, keep using `etcd grpc-proxy`"},

	{typed: "proxy", commands: "etcdops", hint: "put the command before etcd's flags: `etcdops proxy start`"},
	{typed: "password", commands: "etcdops", hint: passwordHint},
	{typed: "password", needs: "password-file", hint: passwordHint},
	{typed: "insecure-skip-tls-verify", needs: "tls-server-name", hint: "certificates are always checked: use --cacert FILE, and --tls-server-name NAME if they are for another name"},
	{typed: sourceFlags + " " + loginFlags + " cluster may-stop measure " + aURL, commands: "status", hint: "status is about this machine's proxy; for a cluster, use `etcdops proxy members`"},
	{typed: sourceFlags + " " + aURL, commands: localCommands, hint: "this command uses the proxy on its own machine, and that proxy's connections: run it there, with --data-dir DIR if there are several"},
	{typed: loginFlags, commands: "start discover clients requests accept-cluster", hint: "this command doesn't log in to etcd: leave out the user and the password"},

	{typed: "proxy", commands: "start", hint: "swap the two words: `etcdops proxy start`"},
	{typed: aPeerURL, needs: "initial-cluster", hint: "put --initial-cluster before peer URLs, and commas between them"},
	{typed: aURL, needs: "endpoints", hint: "put --endpoints before client URLs, and commas between them"},
	{typed: aWord, commands: "requests clients", hint: "use --key PREFIX"},
	{typed: aPath, needs: "data-dir", commands: "start status members", hint: "put --data-dir before a data directory"},
	{typed: aWord, commands: "status members", hint: "`etcdops proxy members` shows all members; to ask whether one may stop, add --may-stop NAME"},
	{typed: aWord, commands: "defrag", hint: "the command chooses the members itself; --dry-run shows them"},
	// Without the argument, the line would demote this machine, which may be the wrong one.
	{typed: aWord + " name", commands: "demote", hint: removeHint},
}

const passwordHint prose.Text = "use --user NAME with --password-file FILE or ETCDCTL_PASSWORD; with --user alone, a terminal asks for it"

const removeHint prose.Text = "on the machine of that member, run: `etcdops proxy demote`; if the machine is lost, `etcdops proxy members` prints the command that removes it"

// habitHint returns the hint for a flag's name or for the kinds of an argument, or "".
func (l *Line) habitHint(typed ...string) prose.Text {
	for _, h := range habits {
		needed, _ := l.find(h.needs)
		isTyped := slices.ContainsFunc(typed, func(word string) bool { return isIn(h.typed, word) })
		isMatch := isTyped && (h.commands == "" || isIn(h.commands, l.Command().Name))
		if isMatch && (h.needs == "" || needed != nil) {
			return h.hint
		}
	}
	return ""
}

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
	case argument == "proxy": // as in "etcdops start proxy"
		return []string{argument, aWord}
	}
	return []string{aWord}
}

// etcdCommands maps commands of etcd and etcdctl to ours.
var etcdCommands = map[string]string{
	"list": "proxy members", "add": "proxy promote", "endpoint": "proxy members", "health": "proxy members",
	"gateway": "proxy start", "grpc-proxy": "proxy start", "compact": "defrag --compact",
	"on": "proxy start", "readonly": "proxy start --proxy readonly", // the values of etcd's --proxy
}

// etcdctlCommands are commands of etcdctl that have no counterpart here, and that any member can serve.
const etcdctlCommands = "alarm auth compaction del downgrade elect get lease lock make-mirror put role txn update user watch"

// oneMemberHints contains the hints for commands of etcdctl that are meant for one certain member, or for
// its files. The proxy is the wrong endpoint for them, because it may pick any member.
var oneMemberHints = map[string]prose.Text{
	"endpoint hashkv":  "ask all members, with --rev during writes: `etcdops etcdctl endpoint hashkv --cluster --command-timeout 10m`",
	"move-leader":      "ask the leader: `etcdops etcdctl --endpoints LEADER_URL move-leader NEW_LEADER_ID`; for URLs and IDs: `etcdops proxy members -o wide`",
	"remove":           removeHint,
	"snapshot":         "to save one: `etcdops backup backup.db`",
	"snapshot restore": "use `etcdops member recover --snapshot FILE`: see `etcdops help restore`",
	"snapshot status":  "to verify one: `etcdops backup --check FILE`",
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
