package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/commands/flags"
	"etcdops/promote/etcd"
)

// Read returns the settings in a command's flags, the environment and the config file. As in etcd,
// an empty variable counts as not set. Unlike in etcd, flags and variables override the file.
func Read(c *cli.Context, getenv func(string) string) (Values, error) {
	fromFile, fromVariables, fromFlags := Values{}, variables(getenv), Values{}
	for _, o := range new(Config).options() {
		if c.IsSet(o.name) {
			fromFlags[o.name] = Value{fmt.Sprint(c.Value(o.name)), flags.Dashed(o.name)}
		}
	}
	if file := cmp.Or(fromFlags[FileFlag], fromVariables[FileFlag]); file.Text != "" {
		var err error
		if fromFile, err = readFile(file, false); err != nil {
			return nil, err
		}
	}
	values := Values{}
	for _, level := range []Values{fromFile, fromVariables, fromFlags} {
		if err := level.replaceOtherNames(); err != nil {
			return nil, err
		}
		maps.Copy(values, level)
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
		case given.Text == "":
			continue
		case same.Text != "" && same.Text != given.Text:
			return console.UsageError("remove one of them: they are two names for the same setting", "%s and %s have different values", same.Where, given.Where)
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
	argsErr := values.readArgs(args)
	file := values[FileFlag]
	if file.Text == "" {
		return values, argsErr
	}
	values, err := readFile(file, true)
	values[FileFlag] = file
	if argsErr != nil {
		err = argsErr
	}
	return values, err
}

// readArgs reads the command line of any version of etcd. An unknown flag has no value if another flag
// follows it.
func (v Values) readArgs(args []string) error {
	isSwitch := map[string]bool{}
	for _, o := range new(Config).options() {
		_, isBool := o.field.(*bool)
		isSwitch[o.name] = isBool || o.isBool
	}
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		name, value, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
		isBool, isKnown := isSwitch[name]
		switch {
		case !strings.HasPrefix(word, "-") || name == "":
			return console.UsageError("etcd's flags begin with --, for example: etcdops member start -- --name m1", "%q isn't a flag of etcd", word)
		case name == "etcd":
			return console.UsageError("put --etcd before the --, for example: etcdops member start --etcd PATH -- --name m1", "--etcd isn't a flag of etcd")
		case hasValue:
		case isBool, !isKnown && (len(args) == 0 || strings.HasPrefix(args[0], "-")):
			value = "true"
		case len(args) > 0:
			value, args = args[0], args[1:]
		}
		v[name] = Value{value, flags.Dashed(name)}
	}
	return nil
}

// SetFileKey returns the content of an etcd config file with a new value for a key.
func SetFileKey(path, key, value string) ([]byte, error) {
	text, err := os.ReadFile(path)
	var document yaml.Node // preserves the format of the other values
	if err = errors.Join(err, yaml.Unmarshal(text, &document)); err != nil {
		return nil, err
	}
	if len(document.Content) == 0 {
		return fmt.Appendf(nil, "%s: %s\n", key, value), nil
	}
	keys := document.Content[0]
	for i := 0; i < len(keys.Content); i += 2 {
		if keys.Content[i].Value == key {
			keys.Content = slices.Delete(keys.Content, i, i+2)
		}
	}
	keys.Content = append(keys.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &yaml.Node{Kind: yaml.ScalarNode, Value: value})
	return yaml.Marshal(&document)
}

// DataDir returns --data-dir, or its default.
func (v Values) DataDir() string {
	return cmp.Or(v["data-dir"].Text, cmp.Or(v["name"].Text, "default")+".etcd")
}

func variables(getenv func(string) string) Values {
	values := Values{}
	for _, o := range new(Config).options() {
		if text := unquote(getenv(etcd.Variable(o.name))); text != "" {
			values[o.name] = Value{text, etcd.Variable(o.name)}
		}
	}
	return values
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

// fileKeys maps the keys in the sections of etcd's config file to flags (server/embed/config.go,
// securityConfig and DiscoveryCfg; client/v3/config.go, ConfigSpec). Keys with an empty flag don't
// apply to a proxy.
var fileKeys = map[string]string{
	"client-transport-security.cert-file":        "cert-file",
	"client-transport-security.key-file":         "key-file",
	"client-transport-security.client-cert-file": "client-cert-file",
	"client-transport-security.client-key-file":  "client-key-file",
	"client-transport-security.client-cert-auth": "client-cert-auth",
	"client-transport-security.trusted-ca-file":  "trusted-ca-file",
	"client-transport-security.auto-tls":         "auto-tls",
	"client-transport-security.allowed-hostname": "client-cert-allowed-hostname",

	"client-transport-security.ca-file":                      "ca-file",
	"client-transport-security.skip-client-san-verification": "",

	"peer-transport-security.cert-file":        "peer-cert-file",
	"peer-transport-security.key-file":         "peer-key-file",
	"peer-transport-security.client-cert-file": "peer-client-cert-file",
	"peer-transport-security.client-key-file":  "peer-client-key-file",
	"peer-transport-security.client-cert-auth": "peer-client-cert-auth",
	"peer-transport-security.trusted-ca-file":  "peer-trusted-ca-file",
	"peer-transport-security.auto-tls":         "peer-auto-tls",
	"peer-transport-security.allowed-cn":       "peer-cert-allowed-cn",
	"peer-transport-security.allowed-hostname": "peer-cert-allowed-hostname",

	"peer-transport-security.ca-file":                      "peer-ca-file",
	"peer-transport-security.skip-client-san-verification": "peer-skip-client-san-verification",

	"discovery-config.token":                                  "discovery-token",
	"discovery-config.client.endpoints":                       "discovery-endpoints",
	"discovery-config.client.dial-timeout":                    "discovery-dial-timeout",
	"discovery-config.client.request-timeout":                 "discovery-request-timeout",
	"discovery-config.client.keepalive-time":                  "discovery-keepalive-time",
	"discovery-config.client.keepalive-timeout":               "discovery-keepalive-timeout",
	"discovery-config.client.max-request-bytes":               "",
	"discovery-config.client.max-recv-bytes":                  "",
	"discovery-config.client.secure.cert":                     "discovery-cert",
	"discovery-config.client.secure.key":                      "discovery-key",
	"discovery-config.client.secure.cacert":                   "discovery-cacert",
	"discovery-config.client.secure.server-name":              "",
	"discovery-config.client.secure.insecure-transport":       "discovery-insecure-transport",
	"discovery-config.client.secure.insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
	"discovery-config.client.auth.username":                   "discovery-user",
	"discovery-config.client.auth.password":                   "discovery-password",

	"experimental-snapshot-catch-up-entries": "",
	"socket-options.reuse-port":              "",
	"socket-options.reuse-address":           "",
}

// allowedCN is the key for the only common name that etcd accepts in client certificates. The proxy
// doesn't check common names, so Values.Parse returns an error if the key is set.
const allowedCN = "client-transport-security.allowed-cn"

// readFile reads a config file. If isMember is set, it ignores keys that don't apply to a proxy.
func readFile(file Value, isMember bool) (Values, error) {
	text, err := os.ReadFile(file.Text)
	if err != nil {
		return Values{}, console.MayResolve(console.UsageError("use a YAML file that this user can read, with etcd's flag names as keys", "%s: %v", file.Where, err))
	}
	const form = `write one "flag-name: value" on each line`
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return Values{}, console.UsageError(form, "%s: %s: %v", file.Where, file.Text, err)
	}
	r := fileReader{path: file.Text, isMember: isMember, options: map[string]option{}, values: Values{}}
	for _, o := range new(Config).options() {
		r.options[o.name] = o
	}
	if len(document.Content) == 0 {
		return r.values, nil
	}
	if document.Content[0].Kind != yaml.MappingNode {
		return r.values, console.UsageError(form, "%s has no keys", file.Text)
	}
	return r.values, r.read("", document.Content[0])
}

type fileReader struct {
	path     string
	isMember bool
	options  map[string]option
	values   Values
}

// read reads the value of a key, or the keys below it. It uses the text of each value, because YAML
// interprets "on" as true and 0123 as 83.
func (r *fileReader) read(key string, node *yaml.Node) error {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	switch {
	case node.Tag == "!!null":
		return nil // a key without a value isn't set
	case node.Kind != yaml.MappingNode:
		return r.store(key, node)
	case strings.Count(key, ".") > 3: // deeper than any etcd key: an alias may contain itself
		return r.unknown(key)
	}
	prefix := ""
	if key != "" {
		prefix = key + "."
	}
	var first error
	seen := map[string]bool{}
	for pair := range slices.Chunk(node.Content, 2) {
		name := pair[0].Value
		if seen[name] && !r.isMember {
			return console.UsageError("remove one of them", "%s in %s is set twice, the second time on line %d", prefix+name, r.path, pair[0].Line)
		}
		seen[name] = true
		if err := r.read(prefix+name, pair[1]); err != nil && first == nil {
			first = err
		}
	}
	return first
}

func (r *fileReader) store(key string, node *yaml.Node) error {
	var texts []string
	if node.Decode(&texts) != nil { // the value isn't a list
		texts = []string{node.Value}
	}
	text := strings.Join(texts, ",")
	// In etcd's sample files up to 3.3, the keys in this section have a prefix: peer-cert-file
	// instead of cert-file.
	name, isNested := fileKeys[strings.Replace(key, "peer-transport-security.peer-", "peer-transport-security.", 1)]
	if !isNested {
		name = key
	}
	o, isFlag := r.options[name]
	switch {
	case isNested && name == "":
		return nil
	case key == allowedCN:
		if text != "" {
			r.values[allowedCN] = Value{text, key + " in " + r.path}
		}
		return nil
	case r.isMember && !isNested && slices.Contains(slices.Collect(maps.Values(fileKeys)), name) && strings.HasPrefix(name, "discovery-"):
		return console.UsageError("write discovery-config: {token: TOKEN, client: {endpoints: [http://host:2379]}}", "%s in %s: etcd reads this key only in the section discovery-config", key, r.path)
	case !isFlag || name == FileFlag:
		if r.isMember && !strings.HasPrefix(key, "discovery-config.") {
			return nil
		}
		return r.unknown(key)
	}
	if _, isBool := o.field.(*bool); isBool {
		text = cmp.Or(yamlBools[strings.ToLower(text)], text)
	}
	if isNested && node.Tag == "!!int" && (strings.HasSuffix(key, "-time") || strings.HasSuffix(key, "-timeout")) {
		text += "ns" // a plain number is a Go time.Duration, in nanoseconds
	}
	r.values[name] = Value{text, name + " in " + r.path}
	return nil
}

// yamlBools are the other boolean values of YAML 1.1, which etcd accepts.
var yamlBools = map[string]string{"yes": "true", "on": "true", "y": "true", "no": "false", "off": "false", "n": "false"}

func (r *fileReader) unknown(key string) error {
	var names []string
	for name, o := range r.options {
		if o.field != nil && name != FileFlag {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	hint := "remove this key; valid keys are flag names without the leading dashes: see etcdops proxy start --help-all"
	if near := flags.Nearest(key[strings.LastIndex(key, ".")+1:], names); near != "" {
		hint = fmt.Sprintf("did you mean %s?", near)
	}
	return console.UsageError(hint, "%s in %s: unknown key", key, r.path)
}

// IgnoredVariables returns the names of variables that have no effect: unknown ETCD_ variables, and
// variables for an HTTP proxy, which etcd's own proxy used.
func (c *Config) IgnoredVariables(environ []string) []string {
	isKnown := map[string]bool{"ETCD_UNSUPPORTED_ARCH": true} // used by a promoted member
	for _, o := range c.options() {
		isKnown[etcd.Variable(o.name)] = true
	}
	var names []string
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		isProxy := slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"}, strings.ToUpper(name))
		// For a service named "etcd", Kubernetes sets ETCD_SERVICE_HOST, ETCD_PORT and others.
		isService := strings.Contains(name, "_SERVICE_") || strings.Contains(name+"_", "_PORT_")
		if value != "" && (isProxy || strings.HasPrefix(name, "ETCD_") && !isKnown[name] && !isService) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// EtcdSettings returns the settings that were given and that etcd also has. It maps the names of flags
// to values. Paths are absolute.
func (c *Config) EtcdSettings() (map[string]string, error) {
	settings := map[string]string{}
	for _, o := range c.options() {
		given, isSet := c.values[o.name]
		if !isSet || o.proxyOnly {
			continue
		}
		text := given.Text
		if isPath := strings.HasSuffix(o.name, "-file") || strings.HasSuffix(o.name, "-dir"); isPath && text != "" {
			var err error
			if text, err = filepath.Abs(text); err != nil {
				return nil, err
			}
		}
		settings[o.name] = text
	}
	return settings, nil
}
