package plan

import (
	"cmp"
	"slices"
	"strings"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
)

// Etcdctl writes etcdctl commands that work when they are pasted into the operator's shell.
type Etcdctl struct {
	Verdict *health.Verdict
	Files   *remote.TLSFiles // nil if they are unknown
	User    string           // the name of the user who has logged in; may be ""
	Environ []string         // the environment of the operator's shell: NAME=value

	IsMissing bool // etcdctl isn't installed, so the commands use the built-in one
}

// Flag is a flag of etcdctl. A flag with the value "true" is written without a value.
type Flag struct{ Name, Value string }

// Member returns "etcdctl member VERB ID".
func (e Etcdctl) Member(verb string, m *health.Row, flags ...Flag) string {
	return e.Command(e.voterFor(m), []string{"member", verb, m.ID.String()}, flags...)
}

// ForMembers returns "etcdctl" with the flags of Member, for a member that has no ID yet.
func (e Etcdctl) ForMembers() string { return e.Command(e.voterFor(&health.Row{}), nil) }

// voterFor returns whom to ask for a change of m: a voter, because a proxy may be read-only. That is the leader
// if possible, because etcd checks the links of the member that is asked.
func (e Etcdctl) voterFor(m *health.Row) health.Rows {
	voters := e.Verdict.Members.Voters().Serving().Without(e.Verdict.With(health.NotVoting)...)
	if others := voters.Without(*m); len(others) > 0 {
		voters = others
	}
	if leader := voters.Leader(); leader != nil {
		voters = health.Rows{*leader}
	}
	return voters[:min(len(voters), 1)]
}

// Command returns a command for these members, in this order.
//
// etcdctl refuses a flag whose variable is also set (pkg/flags/flag.go). So a flag is left out if the operator's
// variable has the same value. Otherwise, the command runs without the variable.
func (e Etcdctl) Command(to health.Rows, args []string, flags ...Flag) string {
	for _, m := range to {
		flags = append(flags, Flag{"endpoints", m.ClientURL()}) // a list couldn't continue in the next line
	}
	flags = append(flags, e.TLSFlags(to)...)
	if skipsVerifying(to) {
		flags = append(flags, Flag{"insecure-skip-tls-verify", "true"})
	}
	if _, hasUser := e.variable("user"); !hasUser && (e.User != "" || slices.ContainsFunc(e.Verdict.Members, func(m health.Row) bool { return m.Auth })) {
		flags = append(flags, Flag{"user", cmp.Or(e.User, "root")})
	}

	var unset []string
	words := append([]string{"etcdctl"}, args...)
	if e.IsMissing {
		words = slices.Insert(words, 0, "etcdops")
	}
	if _, isSet := e.variable("discovery-srv"); isSet { // it excludes --endpoints
		unset = append(unset, "-u", variableOf("discovery-srv"))
	}
	for _, f := range flags {
		value, isSet := e.variable(f.Name)
		if isSet && value == f.Value && f.Name != "endpoints" {
			continue
		}
		if isSet && !slices.Contains(unset, variableOf(f.Name)) {
			unset = append(unset, "-u", variableOf(f.Name))
		}
		words = append(words, "--"+f.Name)
		if f.Value != "true" {
			words = append(words, f.Value)
		}
	}
	if len(unset) > 0 {
		words = slices.Concat([]string{"env"}, unset, words)
	}
	return quote.Shell(words...)
}

// TLSFlags returns the files with which to reach these members. etcdops has the same flags.
func (e Etcdctl) TLSFlags(to health.Rows) []Flag {
	if e.Files == nil || !UsesTLS(to) {
		return nil
	}
	return slices.DeleteFunc([]Flag{{"cacert", e.Files.CA}, {"cert", e.Files.Cert}, {"key", e.Files.Key}}, func(f Flag) bool { return f.Value == "" })
}

// UsesTLS reports whether a command for these members needs TLS.
func UsesTLS(members health.Rows) bool {
	return slices.ContainsFunc(members, func(m health.Row) bool {
		u, err := member.ParseURL(m.ClientURL())
		return err == nil && member.IsSecure(u)
	})
}

// skipsVerifying reports whether a command for these members can't verify them, because a certificate has other names.
func skipsVerifying(members health.Rows) bool {
	return slices.ContainsFunc(members, func(m health.Row) bool { return m.Certificate != nil && m.Certificate.OtherName })
}

const variablePrefix = "ETCDCTL_"

// VariableNames returns as much of an environment as Etcdctl needs: etcdctl's variables, without their values,
// which may be passwords.
func VariableNames(environ []string) (names []string) {
	for _, entry := range environ {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, variablePrefix) {
			names = append(names, name+"=")
		}
	}
	return names
}

func variableOf(flag string) string {
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// variable returns the operator's variable for a flag.
func (e Etcdctl) variable(flag string) (value string, isSet bool) {
	for _, entry := range e.Environ {
		if value, isSet = strings.CutPrefix(entry, variableOf(flag)+"="); isSet {
			return value, true
		}
	}
	return "", false
}
