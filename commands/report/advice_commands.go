package report

import (
	"slices"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
)

// members returns "etcdops proxy members" for the same cluster, with more flags.
func (a *adviser) members(flags ...string) string {
	return a.forCluster(append([]string{"etcdops", "proxy", "members"}, flags...))
}

// forCluster returns a command with the flags that select the same cluster.
func (a *adviser) forCluster(words []string) string {
	switch {
	case a.DataDir != "":
		words = append(words, "--data-dir", a.DataDir)
	case a.File != nil && !a.File.IsOverridden:
		if a.File.IsNamed() {
			words = append(words, "--config-file", a.File.Path)
		}
	case !a.HasProxy:
		return a.withEndpoints(words)
	}
	return console.Quote(words...)
}

// withEndpoints returns a command with the flags that reach a member directly, if one answers.
func (a *adviser) withEndpoints(words []string) string {
	if answering := a.all.Answering(); len(answering) > 0 {
		var urls []string
		for _, m := range answering {
			urls = append(urls, m.ClientURL())
			if m.ID != 0 { // it returns the member list
				break
			}
		}
		words = append(words, "--endpoints", strings.Join(urls, ","))
		for _, flag := range a.ctl.TLSFlags(answering) {
			words = append(words, "--"+flag.Name, flag.Value)
		}
		if a.ServerName != "" && plan.UsesTLS(answering) {
			words = append(words, "--tls-server-name", a.ServerName)
		}
	}
	return console.Quote(words...)
}

// removeLost returns the command that removes a member. A platform's long paths would take three more rows.
func (a *adviser) removeLost(m *health.Row) string {
	file, hasAuth := a.File, slices.ContainsFunc(a.all, func(m health.Row) bool { return m.Auth })
	isDefaultFile := file != nil && !file.IsOverridden && !file.IsNamed()
	etcdctlUsesSameFile := isDefaultFile && len(plan.VariableNames(a.Environ)) == 0 && m.OtherClusterID == 0
	if etcdctlUsesSameFile && plan.UsesTLS(a.all) && !hasAuth && !m.Answers() {
		return "etcdops etcdctl member remove " + m.ID.String()
	}
	return a.ctl.Member("remove", m)
}

// wait returns the command that ends when the cluster is healthy.
func (a *adviser) wait(limit string) string { return a.members("--check", "--wait", limit) }

// forProxy returns another command for the proxy that was asked.
func (a *adviser) forProxy(args ...string) string {
	if a.DataDir != "" {
		args = append(args, "--data-dir", a.DataDir)
	}
	return console.Quote(append([]string{"etcdops", "proxy"}, args...)...)
}
