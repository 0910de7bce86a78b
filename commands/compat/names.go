// Package compat keeps what earlier releases offered working. [Names] lists the flags, settings and fields that
// the help no longer shows, and what each does now.
//
// Package cmdline applies the rows for flags, package config those for settings and keys,
// and package console those for JSON fields.
package compat

import (
	"path"
	"slices"
	"strings"

	"etcdops/discover/prose"
)

// Kind is the place where a name is written.
type Kind int

// The kinds.
const (
	Switch  Kind = iota // a flag without a value
	Flag                // a flag with a value
	Setting             // a switch of the proxy: a flag, its variable and its key in the config file
	Key                 // a key in the config file, as a pattern for path.Match
	Minimum             // a setting whose value may be below today's minimum
	Field               // a path in the output of -o json
)

// Effect is what a name does now.
type Effect int

// The effects.
const (
	Same    Effect = iota // what it did before
	Nothing               // one line in the log or on standard error says so
	Error                 // the command exits with 2
)

// Name is a row of the table.
type Name struct {
	Kind     Kind
	Commands string // separated by commas
	Name     string
	Effect   Effect
	// Now is the reason for Nothing and Error. For Same, it is today's field, or a remark.
	Now  string
	Hint prose.Text // what to type
}

const (
	promote    = "proxy promote"
	configured = "proxy start,proxy discover,proxy members"

	inService             = "etcd runs as the proxy's child, in the proxy's own service"
	ownTLS                = "the proxy connects to the members with its own TLS files"
	ownTLSHint prose.Text = "set them for `etcdops proxy start`; if auth is enabled, add --user"
)

// Names contains the former names. All of them are from 0.1.0.
var Names = []Name{
	{Switch, "demo", "once", Same, "checks the proxy and exits", ""},

	{Flag, promote, "listen-client-urls", Same, "an error if the member would listen on other URLs", ""},
	{Flag, promote, "supervisor", Nothing, inService, ""}, // "systemd" is an error if there is no service
	{Flag, promote, "unit", Nothing, inService, ""},
	{Switch, promote, "voter", Nothing, "the member joins as a learner, and becomes a voter when it has caught up", ""}, // an error with --stage env
	{Switch, promote, "keep-proxy-dir", Nothing, "the directory \"proxy\", which only holds the member list, is deleted", ""},
	{Flag, promote, "stop-timeout", Nothing, "the proxy's --drain-timeout limits how long requests may take to finish", ""},
	{Flag, promote, "cert", Nothing, ownTLS, ownTLSHint},
	{Flag, promote, "key", Nothing, ownTLS, ownTLSHint},
	{Flag, promote, "cacert", Nothing, ownTLS, ownTLSHint},
	{Flag, promote, "pid", Error, "etcd's own proxy can't be promoted", "stop it, and use its flags for: `etcdops proxy start`; then repeat this command without --pid"},

	{Setting, configured, "honor-proxy-env", Nothing, "members are reached directly, not through HTTP_PROXY or HTTPS_PROXY", "allow direct connections to the members, or set --endpoints to a TCP forwarder"},
	{Key, configured, "socket-options", Nothing, "etcd has no such socket option", "remove this key"},
	{Key, configured, "socket-options.*", Nothing, "etcd has no such socket option", "remove this key"}, // apart from those that etcd has
	{Minimum, configured, "proxy-refresh-interval", Nothing, "it is below the minimum, so 100ms is used", ""},
	{Minimum, configured, "self-signed-cert-validity", Nothing, "it is below the minimum, so 1 is used", ""},

	{Field, "version", ".revision", Same, ".commit", ""},
	{Field, "proxy status", ".figures", Same, ".stats", ""},
	{Field, "proxy status", ".status.endpoints[].healthy", Same, ".status.endpoints[].used", ""},
	{Field, "proxy discover", ".sources[].peer_urls", Same, ".sources[].urls", ""},
	{Field, promote, ".plan.unset", Same, ".unset", ""},
	{Field, promote, ".plan.service.name", Same, ".plan.name", ""},
	{Field, promote, ".plan.service.data_dir", Same, ".plan.data_dir", ""},
	{Field, promote, ".plan.service.binary", Same, ".plan.binary", ""},
	{Field, promote, ".plan.service.flags", Same, ".plan.etcd_flags", ""},
	{Field, promote, ".result.name", Same, ".plan.name", ""}, // .result is only there after a success
	{Field, promote, ".result.cluster_id", Same, ".plan.cluster_id", ""},
	{Field, promote, ".result.member_id", Same, ".member_id", ""},
	{Field, promote, ".result.drained.cut", Same, ".failed_requests", ""},
}

// Of returns the rows of these kinds for a command, such as "etcdops proxy start".
func Of(command string, kinds ...Kind) (rows []Name) {
	command = strings.TrimPrefix(command, "etcdops ")
	for _, row := range Names {
		if slices.Contains(kinds, row.Kind) && slices.Contains(strings.Split(row.Commands, ","), command) {
			rows = append(rows, row)
		}
	}
	return rows
}

// Find returns the row for a name in a command, if it has one of these kinds.
func Find(command, name string, kinds ...Kind) (Name, bool) {
	for _, row := range Of(command, kinds...) {
		if matches, _ := path.Match(row.Name, name); matches {
			return row, true
		}
	}
	return Name{}, false
}

// Note reports that a flag or a setting has no effect.
type Note struct {
	Where  string // the flags, variables or keys
	Reason string
	Hint   prose.Text
}

// Text returns the note as one line for standard error.
func (n Note) Text() prose.Text {
	if n.Hint == "" {
		return prose.F("note: %s ignored: %s", n.Where, n.Reason)
	}
	return prose.F("note: %s ignored: %s; %s", n.Where, n.Reason, n.Hint)
}

// Notes is a list in which names with the same reason share one note.
type Notes []Note

// Add adds a note.
func (n *Notes) Add(where, reason string, hint prose.Text) {
	i := slices.IndexFunc(*n, func(note Note) bool { return note.Reason == reason })
	if i < 0 {
		*n = append(*n, Note{where, reason, hint})
		return
	}
	(*n)[i].Where += ", " + where
}
