// Package config reads the configuration of a proxy from flags, ETCD_ variables and a YAML file.
// Read returns the settings as text, Values.Parse parses them, and Config.LoadTLS loads the TLS
// files. To add a flag, add a field to Config and an entry to options.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
	"etcdops/proxy"
)

// Config is the configuration of a proxy. Each field is a flag: see options.
type Config struct {
	proxy.Options
	Sources discover.Config // where to find the cluster

	Name, DataDir, WALDir string
	ListenClientHTTPURLs  []url.URL // more URLs for clients; a member serves only HTTP there
	ListenMetricsURLs     []url.URL
	RefreshInterval       time.Duration // the time between two refreshes of the member list
	LogLevel              slog.Level
	LogFormat             string // text or json

	CertFile, KeyFile, TrustedCAFile                     string
	ClientCertFile, ClientKeyFile, CACertFile            string
	PeerCertFile, PeerKeyFile, PeerTrustedCAFile         string
	PeerClientCertFile, PeerClientKeyFile                string
	DiscoveryCertFile, DiscoveryKeyFile, DiscoveryCAFile string

	ClientCertAuth                                       bool
	ClientCRLFile                                        string
	ClientCertAllowedHostnames                           []string
	AutoTLS, PeerAutoTLS                                 bool
	SelfSignedCertYears                                  int
	TLSServerNames, PeerTLSServerNames                   []string
	TLSMinVersion, TLSMaxVersion                         string
	CipherSuites                                         []string
	DiscoveryInsecureTransport, DiscoveryInsecureSkipTLS bool

	DiscardData bool
	MemberEtcd  string // --etcd of "member start", if that runs the agent

	DataVersion func() string // only from "member start": see promote.Promoter

	Notes console.Notes // the notes about the settings that are ignored

	mode, clusterID         string
	socketMode, socketOwner string
	values                  Values
	lastResort              lastResort
}

// Value is a setting as text.
type Value struct {
	Text   string
	Origin discover.Origin
	Where  string // the setting's name in messages: the flag, the variable, or the key and the config file
	Guard  *Guard // the check for the path of a TLS file; nil if the operator has named the file

	// These two fields only matter if no flag or variable overrides the value.
	flaw     error  // why a proxy can't use this value of a config file
	replaces string // the key in the same file that has another value for this setting

	readFrom string // the directory in which a config file's relative path was resolved; "" for other values
	hides    *Value // the config file's data-dir, if ETCD_DATA_DIR overrides it with another path

	// These fields say where the value is in a file.
	file userfile.File
	line int    // in a config file
	name string // of the flag or the variable in another file, whose line is only searched for an error
}

func flagValue(name, text string) Value {
	return Value{Text: text, Origin: discover.Origin{SetBy: discover.SetByFlag}, Where: flagspec.Dashed(name)}
}

func variableValue(variable, text string) Value {
	return Value{Text: text, Origin: discover.Origin{SetBy: discover.SetByVariable}, Where: variable}
}

// FileValue returns the value of a key in the file with this path.
func FileValue(path, key, text string) Value {
	return Value{Text: text, Origin: discover.Origin{SetBy: discover.SetByFile, ConfigFile: path}, Where: key + " in " + path}
}

// Values maps flag names to the settings that were given.
type Values map[string]Value

// AgentValues returns the settings that an agent has stored or sent. guard may be nil.
func AgentValues(settings map[string]string, guard *Guard) Values {
	values := Values{}
	for name, text := range settings {
		if text != "" {
			values[name] = Value{Text: text, Where: "the proxy's --" + name, Guard: guard}
		}
	}
	return values
}

// Parse parses the values. Every error is a usage error that names the setting. If the only error
// is about allowedCN, Parse also returns the configuration, for commands that don't start a proxy.
func (v Values) Parse() (*Config, error) {
	c := &Config{values: v}
	for _, o := range c.options() {
		if o.field == nil {
			// A member's list still names this machine, and a promotion passes it on.
			if err := o.checkList(v[o.name]); err != nil {
				return nil, v[o.name].withLine(err)
			}
			continue
		}
		text := o.value
		if given, isSet := v[o.name]; isSet {
			text = given.Text
			if err := c.checkValue(&o, given); err != nil {
				return nil, err
			}
		}
		switch err := o.set(text); {
		case err != nil && o.field == &c.ListenClientHTTPURLs: // a proxy can do without these URLs
			c.Notes.Add(c.Where(o.field), err.Error(), prose.F("use URLs such as %s", o.example))
		case err != nil:
			return nil, c.invalid(&o, text, err)
		}
	}

	c.noteUnprotected()
	c.Notes = append(c.Notes, c.DataDirNotes()...)

	c.ReadOnly = c.mode == "readonly"
	c.DataDir = v.DataDir()
	if login := &c.Sources.DiscoveryClient.Login; login.Password == "" {
		login.Name, login.Password, _ = strings.Cut(login.Name, ":")
	}

	for _, check := range []func() error{c.readLastResort, c.checkSources, c.checkMetricsURLs, c.checkPairs, c.readPrefer, c.readSocketAccess} {
		if err := check(); err != nil {
			return nil, err
		}
	}
	c.Access.ChecksCertificates, c.Access.SocketMode = c.requiresClientCert(), c.SocketAccess.Mode
	c.HostNames = v.hostNames()

	if cn, isSet := v[allowedCN]; isSet {
		return c, console.UsageError("remove this key, or list the clients' hosts in allowed-hostname instead", "%s: the proxy doesn't check common names and would accept every certificate signed by the CA", cn.Where)
	}
	return c, nil
}

func (c *Config) invalid(o *option, text string, err error) error {
	if len(o.values) > 0 {
		choice := flagspec.Choice{Values: o.values, Also: o.also}
		return c.values[o.name].withLine(choice.Check(c.Where(o.field), text))
	}
	hint := prose.F("use a number such as %s", o.value)
	switch o.field.(type) {
	case *string, *[]string:
		hint = "a few are enough"
	case *bool:
		hint = "use true or false"
	case *time.Duration:
		hint = "use a time such as 5s"
	case *[]url.URL:
		hint = prose.F("use URLs such as %s", o.example)
	}
	return c.Bad(o.field, hint, "%w", err)
}

// Where returns the name of a field's setting: the flag, the variable, or the key and its file.
func (c *Config) Where(field any) string {
	for name, variable := range c.lastResort.variables() {
		if field == variable {
			return name
		}
	}
	return c.WhereName(c.nameOf(field))
}

// File returns the path of the config file as it was given, or "" if there is none.
func (c *Config) File() string { return c.values[FileFlag].Text }

// WhereName is like Where, for the name of a flag.
func (c *Config) WhereName(name string) string {
	if given, isSet := c.values[name]; isSet {
		return given.Where
	}
	switch name {
	case "endpoints":
		if len(c.lastResort.endpoints) > 0 {
			return c.Where(&c.lastResort.endpoints)
		}
	case "client-cert-file": // etcdctl's names are shorter
		name = "cert"
	case "client-key-file":
		name = "key"
	}
	return flagspec.Dashed(name)
}

// IsSet reports whether a field was set, even if only to its default.
func (c *Config) IsSet(field any) bool {
	_, isSet := c.values[c.nameOf(field)]
	return isSet
}

// nameOf returns the name of the flag for a field, given a pointer to the field.
func (c *Config) nameOf(field any) string {
	for _, o := range c.options() {
		if o.field == field {
			return o.name
		}
	}
	return ""
}

// Bad returns the usage error for an invalid value of a field. The hint explains how to correct it.
func (c *Config) Bad(field any, hint prose.Text, problem string, args ...any) error {
	err := console.UsageError(hint, "%s: %w", c.Where(field), fmt.Errorf(problem, args...))
	if name := c.nameOf(field); !isPath(name) { // otherwise, the error is about the file at that path
		return c.values[name].withLine(err)
	}
	return err
}

// BadFile is like Bad, but for a file or directory that may become usable later. For example, a missing
// file may be created, or a certificate may become valid when the clock is corrected after boot.
func (c *Config) BadFile(field any, hint prose.Text, problem string, args ...any) error {
	return console.MarkRetryable(c.Bad(field, hint, problem, args...))
}

// Requires returns the usage error for a field that requires another one.
func (c *Config) Requires(field, other any) error {
	return console.UsageError(prose.F("add %s", c.Where(other)), "%s requires %s", c.Where(field), c.Where(other))
}

// ClientURLs returns the URLs at which the proxy serves all protocols, including the URLs that a member only uses for
// HTTP.
func (c *Config) ClientURLs() []url.URL {
	urls := slices.Clone(c.ListenClientURLs)
	for _, u := range c.ListenClientHTTPURLs {
		if !slices.Contains(urls, u) && !c.bypassesCertificates(u) {
			urls = append(urls, u)
		}
	}
	return urls
}

// hostNames returns the names under which the settings expect clients to reach this machine.
func (v Values) hostNames() []string {
	names := SplitList(v["host-whitelist"].Text)
	for _, flag := range []string{"listen-client-urls", "listen-client-http-urls", "advertise-client-urls"} {
		for _, raw := range SplitList(v[flag].Text) {
			if u, err := url.Parse(raw); err == nil {
				names = append(names, u.Hostname())
			}
		}
	}
	return names
}

// bypassesCertificates reports whether a URL needs no certificate, although all --listen-client-urls do.
func (c *Config) bypassesCertificates(u url.URL) bool {
	isPlain := func(u url.URL) bool { return !member.IsSecure(&u) }
	return isPlain(u) && c.requiresClientCert() && !slices.ContainsFunc(c.ListenClientURLs, isPlain)
}

func (c *Config) noteUnprotected() {
	for _, u := range c.ListenClientHTTPURLs {
		if c.bypassesCertificates(u) {
			c.Notes.Add(u.String()+" in "+c.Where(&c.ListenClientHTTPURLs), "it would take writes without a client certificate, which all other client URLs require",
				prose.F("use https there; or, to open it to everybody, add it to %s, and see --open-to", c.Where(&c.ListenClientURLs)))
		}
	}
}

func (c *Config) checkMetricsURLs() error {
	for _, u := range c.ListenMetricsURLs {
		if u.Scheme != "http" && u.Scheme != "https" {
			return c.Bad(&c.ListenMetricsURLs, "use URLs such as http://127.0.0.1:2381", "%q is neither http nor https", u.String())
		}
		for _, client := range c.ListenClientURLs {
			if client.Host == u.Host {
				return c.Bad(&c.ListenMetricsURLs, "use a separate port", "%s is also a client URL", u.Host)
			}
		}
	}
	return nil
}

func (c *Config) readPrefer() error {
	names := &c.Prefer.Names
	switch url := slices.IndexFunc(*names, func(name string) bool { return strings.Contains(name, "://") }); {
	case url >= 0:
		return c.Bad(names, "use the names that `etcdops proxy members` shows, such as m1,m2", "%q is a URL", (*names)[url])
	case slices.Equal(*names, []string{"none"}):
		c.Prefer.Names, c.Prefer.None = nil, true
	case slices.Contains(*names, "none"):
		return c.Bad(names, "use either none, or names such as m1,m2", "none can't be combined with names")
	}
	return nil
}

func (c *Config) readSocketAccess() error {
	hasSocket := slices.ContainsFunc(slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs), func(u url.URL) bool { return strings.HasPrefix(u.Scheme, "unix") })
	for _, field := range []*string{&c.socketMode, &c.socketOwner} {
		if *field != "" && !hasSocket {
			return c.Bad(field, "add one to --listen-client-urls, such as unix:///run/etcdops/etcd.sock", "there is no unix socket")
		}
	}

	if c.socketMode != "" {
		mode, err := strconv.ParseUint(c.socketMode, 8, 32)
		if err != nil || mode == 0 || mode > 0o777 {
			return c.Bad(&c.socketMode, "use an octal number such as 0660", "%q isn't a file mode", c.socketMode)
		}
		c.SocketAccess.Mode = fs.FileMode(mode)
	}

	if c.socketOwner == "" {
		return nil
	}
	name, group, _ := strings.Cut(c.socketOwner, ":")
	if found, err := user.Lookup(name); err == nil {
		name = found.Uid
	}
	if found, err := user.LookupGroup(group); err == nil {
		group = found.Gid
	}

	for _, id := range []string{name, group} {
		number, err := strconv.Atoi(cmp.Or(id, "-1"))
		if err != nil {
			return c.Bad(&c.socketOwner, "use USER:GROUP or :GROUP, with IDs, or with names from /etc/passwd and /etc/group", "there is no %q", id)
		}
		c.SocketAccess.Owner = append(c.SocketAccess.Owner, number)
	}
	return nil
}

// ParseClusterID parses a cluster ID in hex, as etcd and etcdops print it.
func ParseClusterID(text string) (member.ClusterID, error) {
	id, err := member.ParseClusterID(strings.TrimPrefix(strings.ToLower(text), "0x"))
	if err == nil {
		return id, nil
	}
	hint := prose.Text("use the ID that `etcdops proxy status` shows, in hex")
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		hint = prose.F("use hex: the decimal number %d is %s", n, member.ClusterID(n))
	}
	return 0, console.UsageError(hint, "%q is not a cluster ID", text)
}

// DataDirNotes returns a note if ETCD_DATA_DIR overrides the config file. The container image sets that variable, so
// the operator may not know of it.
func (c *Config) DataDirNotes() (notes console.Notes) {
	if dir := c.values["data-dir"]; dir.hides != nil {
		notes.Add(dir.hides.Where, fmt.Sprintf("%s overrides it, so the data is in %s, not in %s", dir.Where, dir.Text, dir.hides.Text),
			"remove that key; or change the variable, and move any data to the new place")
	}
	return notes
}

// CheckDataDir checks whether we can use the data directory. It creates nothing.
func (c *Config) CheckDataDir() error {
	dir := c.DataDir
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err == nil && !info.IsDir():
		return c.Bad(&c.DataDir, "choose a directory, or a path that doesn't exist yet", "%s isn't a directory", dir)
	case err == nil:
		_, err = os.ReadDir(dir)
	}
	if err != nil {
		return c.BadFile(&c.DataDir, datadir.Hint(err, dir), "%w", err)
	}
	return nil
}
