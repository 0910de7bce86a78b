package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/console"
	"etcdops/commands/flags"
	"etcdops/commands/former"
)

// fileKeys maps the keys of etcd's config file to flags, where their names differ (server/embed/config.go,
// securityConfig and DiscoveryCfg; client/v3/config.go, ConfigSpec). Keys with an empty flag have no
// effect on a proxy or a promoted member.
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

	"experimental-snapshot-catch-up-entries": "experimental-snapshot-catchup-entries",
	"socket-options.reuse-port":              "socket-reuse-port",
	"socket-options.reuse-address":           "socket-reuse-address",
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
	merges   int // number of "<<" keys so far
}

// maxMerges ends the reading of a section that is merged into itself.
const maxMerges = 100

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
		if pair[0].Tag == "!!merge" && r.merges < maxMerges {
			r.merges++
			first = cmp.Or(first, r.merge(key, pair[1]))
			continue
		}
		if seen[name] && !r.isMember {
			return console.UsageError("remove one of them", "%s in %s is set twice, the second time on line %d", prefix+name, r.path, pair[0].Line)
		}
		seen[name] = true
		first = cmp.Or(first, r.read(prefix+name, pair[1]))
	}
	return first
}

// merge reads the sections in "<<: *a" or "<<: [*a, *b]". The first section of a list wins.
func (r *fileReader) merge(key string, node *yaml.Node) (first error) {
	if node.Kind != yaml.SequenceNode {
		return r.read(key, node)
	}
	for _, section := range slices.Backward(node.Content) {
		first = cmp.Or(first, r.read(key, section))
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
	_, isFormer := former.Find(formerCommand, key, former.Setting, former.Key)
	section, _, isSection := strings.Cut(key, ".")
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
	case !isFlag && isFormer:
		r.values[key] = Value{cmp.Or(yamlBools[strings.ToLower(text)], text), key + " in " + r.path}
		return nil
	case !isFlag && isSection && r.isIgnored(section): // a value such as {"maxsize": 100} without quotes
		return nil
	case !isFlag || name == FileFlag:
		if r.isMember && !strings.HasPrefix(key, "discovery-config.") {
			return nil
		}
		return r.unknown(key)
	}
	r.values[name] = Value{o.flagText(text, isNested), name + " in " + r.path}
	return nil
}

// isIgnored reports whether a key is a flag that only a member uses.
func (r *fileReader) isIgnored(key string) bool {
	o, isFlag := r.options[key]
	return isFlag && o.field == nil
}

// flagText returns what the flag needs in order to mean the same as a text in etcd's config file. A text
// that etcd would refuse stays as it is, because it may not matter to a proxy.
func (o *option) flagText(text string, isNested bool) string {
	number, isNumber := wholeNumber(text)
	_, notDecimal := strconv.Atoi(text)
	switch {
	case o.kind == kindSwitch:
		return cmp.Or(yamlBools[strings.ToLower(text)], text)
	case !isNumber, o.proxyOnly && notDecimal == nil: // in our own keys, 010 isn't octal
		return text
	case o.name == "self-signed-cert-validity" && number == "0":
		return o.value // as in configFromFile, server/embed/config.go
	case o.kind == kindTime && (o.field == nil || isNested):
		return number + "ns" // etcd decodes it as a time.Duration; only a proxy's times are milliseconds
	case o.kind == kindTime, o.kind == kindNumber:
		return number
	}
	return text
}

// wholeNumber returns the decimal digits of a whole number in any of YAML's forms: 8e9, 0x10, 8_000.
func wholeNumber(text string) (string, bool) {
	var value any
	_ = (&yaml.Node{Kind: yaml.ScalarNode, Value: text}).Decode(&value)
	switch number := value.(type) {
	case int, int64, uint64:
		return fmt.Sprint(number), true
	case float64:
		return strconv.FormatFloat(number, 'f', 0, 64), number == math.Trunc(number) && math.Abs(number) < math.MaxUint64
	}
	return "", false
}

// yamlBools are the boolean values of YAML 1.1, which etcd accepts.
var yamlBools = map[string]string{"true": "true", "yes": "true", "on": "true", "y": "true", "false": "false", "no": "false", "off": "false", "n": "false"}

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
