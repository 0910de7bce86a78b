package platform

import (
	"regexp"
	"strings"

	"etcdops/commands/config"
)

// assignment matches a variable in a file for systemd or for a shell. The groups are its name, and its value in
// double quotes, in single quotes or without any. systemd ignores other lines, which libraries for .env files refuse.
var assignment = regexp.MustCompile(`(?ms)^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|((?:[^\\\n]|\\.)*))`)

var (
	escape  = regexp.MustCompile(`\\\n|\\(.)`)
	comment = regexp.MustCompile(`(^|\s)#.*`)
	word    = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
)

// parseVariables reads a file such as /etc/default/etcd. Like systemd, it expands no variables.
func (e *Etcd) parseVariables(text string) (err error) {
	variables := map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(text, -1) {
		variables[m[1]] = escape.ReplaceAllString(m[2]+comment.ReplaceAllString(m[4], ""), "$1") + m[3]
	}
	args := word.FindAllString(variables["DAEMON_ARGS"], -1) // Debian's unit passes these to etcd
	quotes := strings.NewReplacer(`"`, "", "'", "")
	for i, arg := range args {
		args[i] = quotes.Replace(arg)
	}
	if e.values, err = config.ParseEtcdLine(e.Path, args, variables); err != nil {
		return err
	}
	for variable, name := range map[string]string{"ETCDCTL_ENDPOINTS": "endpoints", "ETCDCTL_CACERT": "cacert", "ETCDCTL_CERT": "client-cert-file", "ETCDCTL_KEY": "client-key-file"} {
		if value := strings.TrimSpace(variables[variable]); value != "" {
			e.values[name] = config.FileValue(e.Path, variable, value)
		}
	}
	e.isClient = variables["ETCD_ENDPOINTS"] != ""
	return nil
}
