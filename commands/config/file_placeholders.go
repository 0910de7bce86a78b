package config

import (
	"regexp"
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/prose"
)

var (
	// templateSyntax matches the placeholders of Jinja, Go and ERB.
	templateSyntax = regexp.MustCompile(`\{\{.*\}\}|\{%.*%\}|<%.*%>`)
	// variableSyntax matches the placeholders of Terraform, Kubernetes and the shell. A random password may match too.
	variableSyntax = regexp.MustCompile(`[$%][{(]|\$[A-Z_]{2}`)

	urlLogin    = regexp.MustCompile(`(^|://)[^/\s]*@`)
	urlPath     = regexp.MustCompile(`([^:/])/.*`)
	variableURL = regexp.MustCompile(`^([^=]*=)?(https?://)?[^/=]*\$[^=]*$`)
	defaultURL  = regexp.MustCompile(`^http://localhost:23(79|80)$`)
)

// placeholderIn returns an error if a text has a template or a variable. In a password or a token, a dollar sign is
// an ordinary character.
func placeholderIn(o *option, where, text string) error {
	if o.kind == kindList {
		text = memberName.ReplaceAllString(text, "")
	}
	if templateSyntax.MatchString(text) {
		return unrendered(where)
	}

	text = urlLogin.ReplaceAllString(text, "$1")
	if o.name == "discovery" { // the path is the token
		text = urlPath.ReplaceAllString(text, "$1")
	}
	if o.name != "discovery-token" && variableSyntax.MatchString(text) {
		return unexpanded(o, where)
	}
	return nil
}

// placeholderOf is like placeholderIn, for the paths and URLs from a file in any format. A pod may have a host such as
// $(POD_IP) beside other hosts, which still lead to its cluster.
func (v Values) placeholderOf(o *option) error {
	given := v[o.name]
	isLiteral := func(u string) bool { return !variableURL.MatchString(u) && !defaultURL.MatchString(u) }
	switch {
	case given.Origin.SetBy != discover.SetByFile: // a flag or a variable is taken as it is written
	case isPath(o.name):
		return placeholderIn(o, given.Where, given.Text)
	case o.name != "endpoints" && o.name != "initial-cluster":
		// Apart from paths, only the URLs that lead to the cluster are checked.
	case strings.ContainsAny(given.Text, "{<"): // no URL has these
		return placeholderIn(o, given.Where, given.Text)
	case slices.ContainsFunc(SplitList(given.Text), variableURL.MatchString):
		hasDiscovery := v["discovery"].Text+v["discovery-token"].Text+v["discovery-srv"].Text != ""
		if !hasDiscovery && !slices.ContainsFunc(SplitList(v["endpoints"].Text+","+v["initial-cluster"].Text), isLiteral) {
			return unexpanded(o, given.Where)
		}
	}
	return nil
}

func unrendered(where string) error {
	return console.UsageError("put the real value there: etcdops expands no templates and no variables", "%s has a template that wasn't rendered", where)
}

func unexpanded(o *option, where string) error {
	return console.UsageError(prose.F("put the real value there, or override it with --%s", o.name), "%s: a variable or template isn't expanded", where)
}
