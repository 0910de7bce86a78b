package platform

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
	"etcdops/discover/userfile"
)

// container is a container in a manifest.
type container struct {
	file      *yamlfile.File
	pod, node *yaml.Node
	words     []string // its command and arguments, as they are written
	role      role
}

// role is what a container has to do with etcd. In a pod, the one with the highest role is read.
type role int

const (
	unrelated role = iota
	etcdProxy      // etcd grpc-proxy or etcd gateway
	apiServer
	resemblesEtcd // by its image, flags or variables
	startsEtcd
	namedEtcd
)

// etcdImage matches images such as registry.k8s.io/etcd:3.6.4-0, but not those of tools, such as etcd-backup.
var etcdImage = regexp.MustCompile(`(^|[/-])etcd(-(amd64|arm64|arm|ppc64le|s390x))?([:@][^/]*)?$`)

func newContainer(file *yamlfile.File, pod, node *yaml.Node) *container {
	c := &container{file: file, pod: pod, node: node}
	for _, word := range slices.Concat(c.list("command"), c.list("args")) {
		c.words = append(c.words, word.Value)
	}
	commands := [][]string{c.words}
	if script, found := shellScript(c.words); found {
		commands = splitScript(script)
	}
	c.role = c.roleBySettings()
	if started := highestRole(commands); started != unrelated {
		c.role = started
	}
	switch name := textAt(node, "name"); {
	case name == "etcd" && c.role != etcdProxy:
		c.role = namedEtcd
	case name == "kube-apiserver":
		c.role = apiServer
	}
	return c
}

func (c *container) list(key string) []*yaml.Node { return yamlfile.Items(yamlfile.Get(c.node, key)) }

// roleBySettings recognizes an etcd that its image or an unknown program starts. Sidecars often have etcd's image
// too, but then they have a command of their own.
func (c *container) roleBySettings() role {
	hasCommand := len(c.list("command")) > 0 || (len(c.words) > 0 && !isFlag(c.words[0]))
	hasImage := etcdImage.MatchString(textAt(c.node, "image"))
	hasVariables := slices.ContainsFunc(c.list("env"), func(v *yaml.Node) bool { return textAt(v, "name") == "ETCD_ADVERTISE_CLIENT_URLS" })
	if slices.ContainsFunc(c.words, memberFlag.MatchString) || hasVariables || (hasImage && !hasCommand) {
		return resemblesEtcd
	}
	return unrelated
}

func highestRole(commands [][]string) (highest role) {
	for _, words := range commands {
		started, _ := program(words)
		highest = max(highest, started)
	}
	return highest
}

// wrappers start a program that is among their arguments.
var wrappers = []string{"exec", "env", "nice", "ionice", "chrt", "taskset", "tini", "dumb-init", "go-runner", "gosu", "su-exec", "then", "else", "do"}

// program returns the role of the program that a command starts, and the words from its first flag on.
func program(words []string) (role, []string) {
	for i, word := range words {
		switch name, rest := filepath.Base(word), words[i+1:]; {
		case i == 0 && isFlag(word):
			return unrelated, words
		case strings.Contains(word, "="): // such as --data-dir=/var/lib/etcd
		case name == "etcd" && len(rest) > 0 && (rest[0] == "grpc-proxy" || rest[0] == "gateway"):
			return etcdProxy, fromFirstFlag(rest)
		case name == "etcd":
			return startsEtcd, fromFirstFlag(rest)
		case name == "kube-apiserver":
			return apiServer, fromFirstFlag(rest)
		case i == 0 && !slices.Contains(wrappers, name):
			return unrelated, fromFirstFlag(words)
		}
	}
	return unrelated, fromFirstFlag(words)
}

func isFlag(word string) bool { return strings.HasPrefix(word, "-") && word != "--" }

func fromFirstFlag(words []string) []string {
	if i := slices.IndexFunc(words, isFlag); i >= 0 {
		return words[i:]
	}
	return nil
}

// apiServerFlags maps the flags of kube-apiserver to our settings.
var apiServerFlags = map[string]string{
	"etcd-servers": "endpoints", "etcd-cafile": "cacert", "etcd-certfile": "client-cert-file", "etcd-keyfile": "client-key-file",
}

// settings returns the settings in the container's flags and variables.
func (c *container) settings() (config.Values, error) {
	if err := c.checkLists(); err != nil {
		return nil, err
	}
	env, unreadVariables := c.environment()
	flags, unreadFlags := c.flags(env)
	if env.isTooLarge() {
		return nil, console.UsageError("check that this is the right file", "%s is too large: its variables expand to more than %d MiB", c.file.Path, userfile.TextLimit>>20)
	}
	values, err := config.ParseEtcdLine(c.file.File, flags, env.values)
	if err != nil {
		return nil, err
	}
	if c.role == apiServer {
		all := values
		values = config.Values{}
		for flag, name := range apiServerFlags {
			values[name] = all[flag]
		}
	}
	return values, unlessLocated(values, cmp.Or(unreadFlags, unreadVariables, c.file.CheckInvisible(c.node.Line)))
}

// checkLists returns an error if the words or the variables are in a form that Kubernetes refuses.
func (c *container) checkLists() error {
	texts := slices.Concat(c.list("command"), c.list("args"))
	for _, variable := range c.list("env") {
		if variable.Kind != yaml.MappingNode {
			return c.file.ErrorAt(variable.Line, "write each variable as {name: NAME, value: VALUE}", "%s has a variable without the key name", c.file.Path)
		}
		texts = append(texts, yamlfile.Get(variable, "value"))
	}
	for _, key := range []string{"command", "args", "env"} {
		if node := yamlfile.Get(c.node, key); node.Kind != yaml.SequenceNode && !yamlfile.IsNull(node) {
			return c.file.ErrorAt(node.Line, `write each item on a line of its own, after "- "`, "%s in %s isn't a list", key, c.file.Path)
		}
	}
	for _, node := range texts {
		if len(node.Content) > 0 {
			return c.file.ErrorAt(node.Line, "write a flag as --name=value, or put the text in quotes", "%s has a nested value", c.file.Path)
		}
	}
	return nil
}

// environment returns the variables that the manifest has, and an error if etcd gets further ones.
func (c *container) environment() (env *environment, unread error) {
	env = &environment{values: map[string]string{}}
	if len(c.list("envFrom")) > 0 {
		unread = console.UsageError(flagsHint, "the pod in %s takes its variables from a ConfigMap or a Secret (envFrom)", c.file.Path)
	}
	for _, variable := range c.list("env") {
		switch name := textAt(variable, "name"); {
		case yamlfile.IsNull(yamlfile.Get(variable, "valueFrom")):
			env.values[name] = env.expand(podReference, textAt(variable, "value"))
		case strings.HasPrefix(name, "ETCD_") && name != "ETCD_NAME":
			unread = console.UsageError(flagsHint, "the variable %.80s in %s only gets its value in the running pod (valueFrom)", name, c.file.Path)
		}
	}
	return env, unread
}

// joinedFlags matches "--name a" and "--name=a --debug", which Kubernetes doesn't split.
var joinedFlags = regexp.MustCompile(`^-[\w-]+\s|\s--\w`)

// flags returns the flags with which the program is started, and an error if it may get further ones.
func (c *container) flags(env *environment) (flags []string, unread error) {
	var words []string
	for _, word := range c.words {
		words = append(words, env.expand(podReference, word))
	}
	if script, found := shellScript(words); found {
		if flags, found = scriptFlags(script, env); !found {
			unread = console.UsageError(flagsHint, "the pod in %s has its flags in a shell script, and they are only known when that runs", c.file.Path)
		}
		return flags, unread
	}
	started, flags := program(words)
	if slices.ContainsFunc(flags, joinedFlags.MatchString) {
		unread = console.UsageError("write each flag as an item of its own: --name=value", "the pod in %s has several words of a command in one item", c.file.Path)
	}
	if started == unrelated && len(words) > 0 && len(flags) == 0 {
		unread = console.UsageError(flagsHint, "the pod in %s leaves etcd's flags to the program or script %.80q", c.file.Path, strings.Join(words, " "))
	}
	return flags, unread
}
