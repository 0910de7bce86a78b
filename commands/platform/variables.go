package platform

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
	"etcdops/discover/userfile"
)

// etcdctlVariables maps the variables of etcdctl to our settings.
var etcdctlVariables = map[string]string{
	"ETCDCTL_ENDPOINTS": "endpoints", "ETCDCTL_CACERT": "cacert", "ETCDCTL_CERT": "client-cert-file", "ETCDCTL_KEY": "client-key-file",
}

// debianFlags is the variable that Debian's unit passes to etcd as flags.
const debianFlags = "DAEMON_ARGS"

// flagsVariable matches the names that other units have for it.
var flagsVariable = regexp.MustCompile(`^(ETCD_|DAEMON_)?(EXTRA_)?(OPTS|OPTIONS|ARGS|FLAGS)$`)

// neededVariable matches the variables without which a command would ask other URLs, or trust another CA.
var neededVariable = regexp.MustCompile(`^(ETCD_(\w*(ADVERTISE_\w+|CLIENT_URLS)|INITIAL_CLUSTER|CONFIG_FILE|TRUSTED_CA_FILE)|DAEMON_ARGS)$`)

// parseVariables reads a file such as /etc/default/etcd. Like systemd, it expands no variables.
func (e *Etcd) parseVariables(file *yamlfile.File) (err error) {
	variables, unclosed := assignments(file.Text)
	if line := undecodedLine(file.File, variables); line > 0 {
		return file.ErrorAt(line, userfile.NotTextHint, "%s %s", e.Path, userfile.NotText)
	}
	var unread error
	for _, name := range unclosed {
		unread = file.ErrorAt(file.FindSetting(name, ""), "add the closing quote", "%.80s in %s has a quote that isn't closed", name, e.Path)
		if neededVariable.MatchString(name) {
			return unread
		}
	}
	if e.values, err = config.ParseEtcdLine(file.File, splitWords(variables[debianFlags]), variables); err != nil {
		return cmp.Or(unread, err)
	}
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if err := yamlfile.CheckValue(name+" in "+e.Path, variables[name]); err != nil && strings.HasPrefix(name, "ETCD") && strings.HasSuffix(name, "_FILE") {
			return file.ErrorAt(file.FindSetting(name, ""), console.Hint(err), "%w", err) // etcd can't open that file either
		}
		unread = cmp.Or(unread, e.addFlags(file, name, variables[name]))
	}
	for variable, name := range etcdctlVariables {
		if value := strings.TrimSpace(variables[variable]); value != "" {
			e.values[name] = config.FileValue(e.Path, variable, value)
		}
	}
	e.isClient = variables["ETCD_ENDPOINTS"] != ""
	return unlessLocated(e.values, unread)
}

// zeroByte shows a wide encoding that hasn't been decoded, in which no variable would be found.
var zeroByte = regexp.MustCompile(`\x00`)

// undecodedLine returns a line with a value that isn't text, or 0.
func undecodedLine(file userfile.File, variables map[string]string) int {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		isRead := strings.HasPrefix(name, "ETCD") || flagsVariable.MatchString(name)
		if isRead && userfile.Undecoded.MatchString(variables[name]) {
			return file.Find(userfile.Undecoded, file.FindSetting(name, ""))
		}
	}
	return file.Find(zeroByte, 1)
}

// addFlags adds the flags in a variable, if it has any. They replace no setting: etcd refuses a flag beside its
// variable, so the unit can't be passing that flag.
func (e *Etcd) addFlags(file *yamlfile.File, variable, text string) error {
	if !flagsVariable.MatchString(variable) {
		if memberFlag.MatchString(text) {
			return file.ErrorAt(file.FindSetting(variable, ""), flagsHint, "%.80s in %s has flags of etcd, but those are only read from variables such as ETCD_OPTS and DAEMON_ARGS", variable, e.Path)
		}
		return nil
	}
	values, err := config.ParseEtcdLine(file.File, splitWords(text), nil)
	if err != nil {
		return console.UsageError(console.Hint(err)+"; as in systemd, no variables are expanded", "%s in %w", variable, err)
	}
	maps.Copy(values, e.values)
	e.values = values
	return nil
}

var (
	// assignment matches a variable as systemd reads it in an EnvironmentFile. The groups are its name, any number of
	// parts in quotes, and a rest in which quotes are ordinary characters. systemd ignores other lines, which
	// libraries for .env files refuse.
	assignment = regexp.MustCompile(`(?ms)^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=((?:[ \t]*(?:"(?:[^"\\]|\\.)*"|'[^']*'))*)((?:[^\\\n]|\\.)*)`)
	// notValue matches the end of such a rest that a shell, unlike systemd, doesn't take as a part of the value.
	notValue = regexp.MustCompile(`(?s)(^[#;]|\s#).*`)
	escape   = regexp.MustCompile(`\\\n|\\(.)`)
	// swallowed matches a value whose closing quote is the opening one of the next variable.
	swallowed = regexp.MustCompile(`\n[^\n]*ETCD\w*=$`)
)

// assignments returns the variables in a text, and the names of those with a quote that isn't closed.
func assignments(text string) (variables map[string]string, unclosed []string) {
	variables = map[string]string{}
	for _, match := range assignment.FindAllStringSubmatch(text, -1) {
		name := match[1]
		inQuotes := unquote(strings.Join(quotedPart.FindAllString(match[2], -1), ""))
		rest := strings.TrimLeft(notValue.ReplaceAllString(match[3], ""), " \t")
		isOpen := strings.IndexAny(rest, `"'`) == 0
		switch {
		case isOpen && match[2] != "": // a quote too many, which adds nothing to the value
			variables[name] = inQuotes
		case isOpen || swallowed.MatchString(inQuotes):
			unclosed = append(unclosed, name)
		default:
			variables[name] = inQuotes + strings.TrimRight(escape.ReplaceAllString(rest, "$1"), " \t")
		}
	}
	return variables, unclosed
}
