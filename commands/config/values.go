package config

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/userfile"
	"etcdops/promote/etcd"
)

// Given holds the settings in a command's variables and flags. As in etcd, an empty variable counts as not set.
type Given struct{ Variables, Flags Values }

// NewGiven returns the settings of a command.
func NewGiven(c *cli.Context, getenv func(string) string) Given {
	return Given{Variables: variables(getenv), Flags: flags(c)}
}

// AddFlag adds a setting from the command line of another program.
func (g Given) AddFlag(name, text string) { g.Flags[name] = flagValue(name, text) }

// HasFlag reports whether one of these flags is set.
func (g Given) HasFlag(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return g.Flags[name].Origin.SetBy == discover.SetByFlag })
}

// File returns the setting that names the config file.
func (g Given) File() Value { return cmp.Or(g.Flags[FileFlag], g.Variables[FileFlag]) }

// Read returns the settings, with those of the config file. Unlike in etcd, flags and variables override the file. It
// waits for a file that is a pipe until ctx is done.
//
// Relative paths in the file start in the file's directory, so that a command can read the config file of a
// service from anywhere. If a path exists only in the current directory, that one is used.
func (g Given) Read(ctx context.Context) (Values, error) { return g.read(ctx, true) }

// ReadForStart is like Read, but all relative paths start in the current directory, as in etcd. A proxy
// creates its data directory, so the place must not depend on what exists.
func (g Given) ReadForStart(ctx context.Context) (Values, error) { return g.read(ctx, false) }

// WithoutFile is like Read, but doesn't open the config file.
func (g Given) WithoutFile() (Values, error) { return g.Override(Values{}) }

func (g Given) read(ctx context.Context, resolvesPaths bool) (Values, error) {
	fromFile := Values{}
	if file := g.File(); file.Text != "" {
		content, err := userfile.Read(ctx, file.Text, userfile.TextLimit)
		if fromFile, err = parseFile(file, content, err, false); err != nil {
			return nil, err
		}
		if resolvesPaths {
			fromFile.resolvePaths(file.Text)
		}
	}
	return g.Override(fromFile)
}

// settingNames returns the names of all flags, which are also those of the variables and keys.
func settingNames() (names []string) {
	for _, o := range new(Config).options() {
		names = append(names, o.name)
	}
	return names
}

func flags(c *cli.Context) Values {
	values := Values{}
	for _, name := range settingNames() {
		if c.IsSet(name) {
			values[name] = flagValue(name, fmt.Sprint(c.Value(name)))
		}
	}
	return values
}

// Override returns the settings of a file or an agent, with the variables and flags in their place.
func (g Given) Override(fromFile Values) (Values, error) {
	fromVariables, fromFlags := maps.Clone(g.Variables), maps.Clone(g.Flags)
	fromVariables.SetLastResortAside(fromFile, fromVariables, fromFlags)
	values := Values{}
	for _, level := range []Values{fromFile, fromVariables, fromFlags} {
		if err := level.replaceOtherNames(); err != nil {
			return nil, err
		}
		maps.Copy(values, level)
	}

	dir, inFile := values["data-dir"], fromFile["data-dir"]
	if dir.Origin.SetBy == discover.SetByVariable && inFile.Text != "" && filepath.Clean(inFile.Text) != filepath.Clean(dir.Text) {
		dir.hides = &inFile
		values["data-dir"] = dir
	}
	return values, nil
}

// otherNames maps aliases to the names of flags. The first two are etcdctl's names. The others were
// used by etcd up to 3.3.
var otherNames = map[string]string{
	"cert": "client-cert-file", "key": "client-key-file", "ca-file": "trusted-ca-file", "peer-ca-file": "peer-trusted-ca-file",
}

func (v Values) replaceOtherNames() error {
	for other, name := range otherNames {
		given, same := v[other], v[name]
		delete(v, other)
		switch {
		case given.Text == "" && given.flaw == nil:
			continue
		case same.Text != "" && same.Text != given.Text:
			return given.withLine(console.UsageError("remove one of them: they are two names for the same setting", "%s and %s have different values", same.Where, given.Where))
		case other == "ca-file": // ca-file required client certificates even if client-cert-auth was false (pkg/transport/listener.go)
			delete(v, "client-cert-auth")
		}
		v[name] = given
	}
	return nil
}

// ReadEtcd returns the settings in the command line and the environment of an etcd member. If there
// is a config file, flags and variables are ignored, as in etcd (server/etcdmain/config.go, parse).
// If ReadEtcd returns an error, it also returns the settings that it could read.
func ReadEtcd(args []string, getenv func(string) string) (Values, error) {
	values := variables(getenv)
	_, argsErr := values.readArgs(args)

	file := values[FileFlag]
	if file.Text == "" {
		values.SetLastResortAside(values)
		return values, argsErr
	}

	content, err := userfile.ReadStored(file.Text, userfile.TextLimit)
	values, err = parseFile(file, content, err, true)
	values[FileFlag] = file
	if argsErr != nil {
		err = argsErr
	}
	return values, err
}

// readArgs reads the command line of any version of etcd. An unknown flag has no value if another flag
// follows it. With an error, it returns the word that is wrong.
func (v Values) readArgs(args []string) (wrong string, _ error) {
	isSwitch := map[string]bool{}
	for _, o := range new(Config).options() {
		isSwitch[o.name] = o.kind == kindSwitch
	}

	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
		isBool, isKnown := isSwitch[name]
		switch {
		case !strings.HasPrefix(word, "-") || name == "":
			return word, console.UsageError("etcd's flags begin with --, for example: `etcdops member start -- --name m1`", "%q isn't a flag of etcd", word)
		case name == "etcd":
			return word, console.UsageError("put --etcd before the --, for example: `etcdops member start --etcd PATH -- --name m1`", "--etcd isn't a flag of etcd")
		case hasValue: // the value follows the "="
		case name == "config" && len(args) > 0 && !strings.HasPrefix(args[0], "-"):
			return word, console.UsageError("did you mean --config-file?", "etcd's --config takes no file")
		case isBool, !isKnown && (len(args) == 0 || strings.HasPrefix(args[0], "-")):
			value = "true"
		case len(args) > 0:
			value, args = args[0], args[1:]
		}
		v[name] = flagValue(name, value)
	}
	return "", nil
}

// DataDir returns --data-dir, or its default.
func (v Values) DataDir() string {
	return cmp.Or(v["data-dir"].Text, cmp.Or(v["name"].Text, "default")+".etcd")
}

func variables(getenv func(string) string) Values {
	values := Values{}
	for _, name := range settingNames() {
		if text := unquote(getenv(etcd.Variable(name))); text != "" {
			values[name] = variableValue(etcd.Variable(name), text)
		}
	}
	return values
}

// QuotedVariables returns the names of the variables that etcd reads differently, because it keeps what unquote removes.
func QuotedVariables(getenv func(string) string) (names []string) {
	for _, name := range settingNames() {
		if text := getenv(etcd.Variable(name)); unquote(text) != text {
			names = append(names, etcd.Variable(name))
		}
	}
	return names
}

// unquote removes spaces and quotes around a variable's value. Files written for systemd may have
// quotes, and docker --env-file doesn't remove them.
func unquote(text string) string {
	text = strings.TrimSpace(text)
	if last := len(text) - 1; last > 0 && text[0] == text[last] && strings.Contains(`"'`, text[:1]) {
		return text[1:last]
	}
	return text
}

// IgnoredVariables returns the names of variables that have no effect: unknown ETCD_ variables, those of
// etcdctl, and variables for an HTTP proxy, which etcd's own proxy used.
func (c *Config) IgnoredVariables(environ []string) []string {
	isKnown := map[string]bool{"ETCD_UNSUPPORTED_ARCH": true} // used by a promoted member
	for _, name := range settingNames() {
		isKnown[etcd.Variable(name)] = true
	}

	var names []string
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		isProxy := slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"}, strings.ToUpper(name))
		// For a service named "etcd", Kubernetes sets ETCD_SERVICE_HOST, ETCD_PORT and others.
		isService := strings.Contains(name, "_SERVICE_") || strings.Contains(name+"_", "_PORT_")
		_, isEtcdctls := etcdctlSettings[name]
		if value == "" {
			continue
		}
		isForOtherProgram := isProxy || isEtcdctls
		if isForOtherProgram || (strings.HasPrefix(name, "ETCD_") && !isKnown[name] && !isService) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// EtcdSettings returns the settings that were given and that etcd also has. It maps the names of flags
// to values, written so that etcd's flags and variables mean the same by them. Paths are absolute.
func (c *Config) EtcdSettings() (map[string]string, error) {
	settings := map[string]string{}
	for _, o := range c.options() {
		given, isSet := c.values[o.name]
		if !isSet || o.proxyOnly {
			continue
		}
		text := o.etcdText(given.Text)
		if isPath(o.name) && text != "" {
			var err error
			if text, err = filepath.Abs(text); err != nil {
				return nil, err
			}
		}
		settings[o.name] = text
	}
	return settings, nil
}
