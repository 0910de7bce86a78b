package cmdline

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
)

// Etcdctl is a command line of etcdctl, with its variables.
type Etcdctl struct {
	Args    []string          // the arguments, without our own --config-file and without empty endpoints
	Environ []string          // the variables, except those that a flag overrides: etcdctl refuses to have both
	Given   map[string]string // the values of etcdctlFlags, from the arguments or the variables
	Flags   []string          // the names in Given that are on the command line

	words []string // the command and its arguments
	help  bool
}

// etcdctlFlags are the flags whose values ParseEtcdctl reads: etcdctl's global flags that take a value, those of lock
// and watch, two that name a cluster, and our own --config-file.
const etcdctlFlags = "endpoints discovery-srv discovery-srv-name cacert cert key user password write-out dial-timeout command-timeout " +
	"keepalive-time keepalive-timeout max-request-bytes max-recv-bytes auth-jwt-token ttl rev data-dir initial-cluster " + flagspec.ConfigFile

// ParseEtcdctl finds out what the operator has already told etcdctl. It refuses nothing.
func ParseEtcdctl(args, environ []string) *Etcdctl {
	l := &Etcdctl{Given: map[string]string{}}
	for len(args) > 0 && args[0] != "--" {
		name, value, hasValue := etcdctlFlag(args[0])
		count := 1
		switch {
		case name == "":
			l.words = append(l.words, args[0])
		case name == "help":
			l.help = true
		case !isIn(etcdctlFlags, name): // any other flag is only passed on
		case hasValue:
			l.Given[name] = value
		case len(args) > 1:
			l.Given[name], count = args[1], 2
		}

		if value, isSet := l.Given[name]; !isSet || (name != flagspec.ConfigFile && (name != "endpoints" || value != "")) {
			l.Args = append(l.Args, args[:count]...)
		}
		args = args[count:]
	}

	l.Args = append(l.Args, args...)
	l.addVariables(environ)
	return l
}

// etcdctlFlag returns the long name of the flag in a word, or "" if it is none.
func etcdctlFlag(word string) (name, value string, hasValue bool) {
	if long, found := strings.CutPrefix(word, "--"); found {
		return strings.Cut(long, "=")
	}
	for short, long := range map[string]string{"-d": "discovery-srv", "-w": "write-out", "-h": "help"} {
		if value, found := strings.CutPrefix(word, short); found {
			return long, strings.TrimPrefix(value, "="), value != ""
		}
	}
	return "", "", false
}

func (l *Etcdctl) addVariables(environ []string) {
	l.Flags = slices.Collect(maps.Keys(l.Given))
	hasClusterFlag := l.NamesCluster()
	for _, entry := range environ {
		variable, value, _ := strings.Cut(entry, "=")
		name, isEtcdctls := strings.CutPrefix(strings.ToLower(strings.ReplaceAll(variable, "_", "-")), "etcdctl-")
		isSpelledRight := variable == strings.ToUpper(strings.ReplaceAll(variable, "-", "_")) // etcdctl ignores other spellings
		if isEtcdctls && isSpelledRight && isIn(etcdctlFlags, name) {
			if _, hasFlag := l.Given[name]; hasFlag || value == "" || (hasClusterFlag && isIn("endpoints discovery-srv", name)) {
				continue
			}
			l.Given[name] = value
		}
		l.Environ = append(l.Environ, entry)
	}
}

// CheckFlags returns a usage error for a flag that people know from our other commands, and that no etcdctl has. etcdctl
// would answer with its whole usage. Other flags are left to it, because they depend on its version.
func (l *Etcdctl) CheckFlags() error {
	mayHaveOutput := l.runs("lock") || slices.Contains(l.Environ, "ETCDCTL_API=2") // a job's flag, or that of the v2 commands
	for _, arg := range l.Args {
		switch flag, _, _ := strings.Cut(arg, "="); {
		case flag == "--":
			return nil
		case flag == "--password-file":
			return console.UsageError("use --user NAME, after: `export ETCDCTL_PASSWORD=\"$(cat FILE)\"`", "etcdctl has no flag %s", flag)
		case isIn("--output -o", flag) && !mayHaveOutput:
			return console.UsageError("use --write-out, or -w", "etcdctl has no flag %s", flag)
		}
	}
	return nil
}

// NamesCluster reports whether the operator has told etcdctl where to connect.
func (l *Etcdctl) NamesCluster() bool { return l.Given["endpoints"]+l.Given["discovery-srv"] != "" }

// NeedsCluster reports whether the command sends requests. The other commands must work even if no member answers.
func (l *Etcdctl) NeedsCluster() bool {
	if l.help || len(l.words) == 0 {
		return false
	}
	usesDataDir := l.Given["data-dir"] != "" && slices.Contains(l.Flags, "data-dir")
	return !usesDataDir && !slices.ContainsFunc([]string{"help", "version", "options", "completion"}, l.begins) && !l.ReadsSnapshot()
}

// ReadsSnapshot reports whether the command is one that etcd 3.6 has moved to etcdutl.
func (l *Etcdctl) ReadsSnapshot() bool {
	return l.begins("snapshot status") || l.begins("snapshot restore")
}

// RestoresSnapshot reports whether the command is "snapshot restore", and doesn't just ask for its help.
func (l *Etcdctl) RestoresSnapshot() bool { return !l.help && l.runs("snapshot", "restore") }

// SavesSnapshot reports whether the command is a backup.
func (l *Etcdctl) SavesSnapshot() bool { return !l.help && l.runs("snapshot", "save") }

// SnapshotFile returns the last argument, which is the file of a backup.
func (l *Etcdctl) SnapshotFile() string { return l.words[len(l.words)-1] }

// SavesSnapshotOfSeveral reports whether the command saves a snapshot, and ETCDCTL_ENDPOINTS has several URLs. etcdctl
// refuses that, but doesn't say where the URLs come from.
func (l *Etcdctl) SavesSnapshotOfSeveral() bool {
	isFromVariable := !slices.Contains(l.Flags, "endpoints")
	return l.SavesSnapshot() && isFromVariable && strings.Contains(l.Given["endpoints"], ",")
}

// NeedsAllVoters reports whether the command keeps a lease or a watch, and so must outlive a member, or is
// move-leader, which looks for the leader among its endpoints.
//
// With several endpoints, etcdctl may show a new simple token to a member that hasn't applied the login yet, and then
// gives up a watch. That risk is better than a lost lock, but worse than a watch that waits for its member.
func (l *Etcdctl) NeedsAllVoters() bool {
	onlyWatches := l.runs("watch") || l.runs("make-mirror")
	return l.runs("lock") || l.runs("elect") || l.runs("lease", "keep-alive") || l.runs("move-leader") || (onlyWatches && !l.HasPassword())
}

// SafeTTL is a TTL, in seconds, with which a lease outlives a silent member with time to spare: etcdctl needs up to 16 s to
// notice that member, and renews the lease after a third of its TTL.
const SafeTTL = 30

// PrefersProxy reports whether the command is safer with this machine's proxy than with all voters. With all
// voters, any member may cost a short lock its lease, or refuse the token of a command that waits for its turn.
func (l *Etcdctl) PrefersProxy() bool {
	ttl := int64(10)                     // etcdctl's default
	if slices.Contains(l.Flags, "ttl") { // etcdctl ignores ETCDCTL_TTL
		ttl, _ = strconv.ParseInt(l.Given["ttl"], 0, 64)
	}
	isShort := ttl > 0 && ttl < SafeTTL // 0 means 60 s
	return (l.runs("lock") && (isShort || l.HasPassword())) || (l.runs("elect") && l.HasPassword())
}

// PrefersOwnMember reports whether a command that finds no proxy is safer with this machine's member alone than with
// all voters. A lock that gets SafeTTL isn't, because its job may stop that member.
func (l *Etcdctl) PrefersOwnMember() bool { return l.PrefersProxy() && !l.TakesSafeTTL() }

// TakesSafeTTL reports whether the command is a lock that gets SafeTTL if we choose several endpoints for it. The
// operator's own TTL stays, and no TTL helps against a refused token.
func (l *Etcdctl) TakesSafeTTL() bool {
	return l.runs("lock") && !slices.Contains(l.Flags, "ttl") && !l.HasPassword()
}

// HasPassword reports whether etcdctl logs in with a password. Otherwise, a member takes the user from the certificate.
func (l *Etcdctl) HasPassword() bool { return l.Given["user"] != "" }

// runs reports whether the line has that command, or an abbreviation of it, which etcdctl accepts.
func (l *Etcdctl) runs(command ...string) bool {
	return len(l.words) >= len(command) && slices.EqualFunc(command, l.words[:len(command)], strings.HasPrefix)
}

func (l *Etcdctl) begins(command string) bool {
	return strings.HasPrefix(strings.Join(l.words, " ")+" ", command+" ")
}

// HidePassword returns the arguments of etcdctl, with a placeholder for the password in --user or --password.
func HidePassword(args []string) []string {
	shown := slices.Clone(args)
	for n, arg := range args {
		flag, value, isJoined := strings.Cut(arg, "=")
		if !isJoined && n+1 < len(args) {
			n, value = n+1, args[n+1]
		}
		if _, password, hasOne := strings.Cut(value, ":"); flag == "--user" && hasOne {
			shown[n] = strings.TrimSuffix(shown[n], password) + "PASSWORD"
		} else if flag == "--password" {
			shown[n] = strings.TrimSuffix(shown[n], value) + "PASSWORD"
		}
	}
	return shown
}
