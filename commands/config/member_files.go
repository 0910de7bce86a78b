package config

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"strconv"

	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
	"etcdops/discover/datadir"
	"etcdops/discover/userfile"
)

// This file reads the settings of an etcd that another program has installed: see package platform.

// ParseEtcdFile returns the settings that etcd takes from a config file. They are also valid with ErrFurtherDocuments.
func ParseEtcdFile(file *yamlfile.File) (Values, error) {
	values, err := newFileReader(file).memberValues()
	if err != nil && !errors.Is(err, ErrFurtherDocuments) {
		return nil, err
	}
	return values, cmp.Or(values.tidy(), err)
}

// ParseEtcdLine returns the settings in the flags and variables of an etcd, which are from a file.
func ParseEtcdLine(file userfile.File, args []string, environ map[string]string) (Values, error) {
	values := variables(func(name string) string { return environ[name] })
	if word, err := values.readArgs(args); err != nil {
		return nil, console.UsageError("write each flag as --name=value", "%s: %w%s", file.Path, err, file.Cite(file.FindSetting(word, "")))
	}
	for name, v := range values {
		given := FileValue(file.Path, v.Where, v.Text)
		given.file, given.name = file, v.Where
		values[name] = given
	}
	return values, values.tidy()
}

// tidy leaves only the settings that have a value, each under one name.
func (v Values) tidy() error {
	maps.DeleteFunc(v, func(_ string, given Value) bool { return given.Text == "" })
	return v.replaceOtherNames()
}

// ForcedBy says where an etcd's settings turn force-new-cluster on, or is "".
func (v Values) ForcedBy() string {
	if isOn, _ := strconv.ParseBool(v["force-new-cluster"].Text); !isOn {
		return ""
	}
	return v["force-new-cluster"].Where
}

// MapPaths replaces the paths of all files and directories.
func (v Values) MapPaths(replace func(path Value) Value) {
	for name, given := range v {
		if isPath(name) && given.Text != "" {
			v[name] = replace(given)
		}
	}
}

// CAOf returns the first of the CAs that has signed a server's certificate. An empty value stands for the system's CAs.
// Without such a CA, the result is the certificate's own file if that file contains the CA, and otherwise cas[0].
func CAOf(ctx context.Context, cert Value, cas ...Value) Value {
	quiet := slog.New(slog.DiscardHandler)
	c := &Config{values: Values{"cert-file": cert}, CertFile: cert.Text}
	chain, _ := c.readCAs(ctx, &c.CertFile, quiet)
	if len(chain) == 0 {
		return cas[0]
	}
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	for _, issuer := range chain[1:] {
		options.Intermediates.AddCert(issuer)
	}
	for _, ca := range cas {
		var err error
		c.values["cacert"], c.CACertFile = ca, ca.Text
		if options.Roots, err = c.loadCA(ctx, &c.CACertFile, quiet); err == nil {
			_, err = chain[0].Verify(options)
		}
		if !errors.As(err, new(x509.UnknownAuthorityError)) { // other errors are reported when the CA is used
			return ca
		}
	}
	if last := chain[len(chain)-1]; bytes.Equal(last.RawIssuer, last.RawSubject) {
		return cert
	}
	return cas[0]
}

// Guard protects root from the path of a TLS file that the operator hasn't named.
type Guard struct {
	Author uint32 // another user who may have chosen the path, or 0
}

// Open opens a file without following other users' links. A key must be one that the author has anyway.
func (g *Guard) Open(path string, kind userfile.Kind) (*datadir.Found, error) {
	if kind != userfile.Key {
		return datadir.OpenFound(path)
	}
	return datadir.OpenNamedBy(path, g.Author)
}

// Read returns the content of a file that isn't a pipe. A nil Guard follows all links.
func (g *Guard) Read(path string, kind userfile.Kind) ([]byte, error) {
	if g == nil {
		return userfile.ReadStored(path, userfile.TLSLimit)
	}
	file, err := g.Open(path, kind)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return userfile.ReadOpen(file, path, userfile.TLSLimit)
}

// readTLSFile returns the content of the file in a setting.
func (c *Config) readTLSFile(ctx context.Context, path *string, kind userfile.Kind) ([]byte, error) {
	guard := c.values[c.nameOf(path)].Guard
	for name := range c.lastResort.variables() {
		if given := c.values[name]; given.Text == *path {
			guard = cmp.Or(guard, given.Guard)
		}
	}
	if guard == nil {
		return userfile.Read(ctx, *path, userfile.TLSLimit)
	}
	return guard.Read(*path, kind)
}
