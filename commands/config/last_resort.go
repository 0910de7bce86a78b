package config

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"os"
	"slices"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/source"
	"etcdops/promote/etcd"
)

// lastResort holds ETCD_ENDPOINTS, ETCD_CACERT, ETCD_CERT and ETCD_KEY, if another setting says where the cluster
// is. They may be meant for the proxy, or for another program. So they come after all other settings, and are never
// an error.
type lastResort struct {
	endpoints     []string
	ca, cert, key string
}

// variables maps the variables' names to their fields.
func (l *lastResort) variables() map[string]any {
	return map[string]any{"ETCD_ENDPOINTS": &l.endpoints, "ETCD_CACERT": &l.ca, "ETCD_CERT": &l.cert, "ETCD_KEY": &l.key}
}

func (l *lastResort) files() tlsFiles { return tlsFiles{cert: &l.cert, key: &l.key, ca: &l.ca} }

// SetLastResortAside stores the values of a lastResort under the names of their variables, so that they set no option.
// It does nothing if no other source is set, or if a flag or a key sets the endpoints. levels are all settings, with
// the lowest precedence first.
func (v Values) SetLastResortAside(levels ...Values) {
	merged, hasEndpoints := Values{}, false
	for _, level := range levels {
		maps.Copy(merged, level)
		endpoints := level["endpoints"]
		hasEndpoints = hasEndpoints || (endpoints.Text != "" && endpoints.Origin.SetBy != discover.SetByVariable)
	}
	if hasEndpoints || !merged.hasPeerSource() {
		return
	}

	for _, name := range []string{"endpoints", "cacert", "cert", "key"} {
		if given := v[name]; given.Origin.SetBy == discover.SetByVariable {
			delete(v, name)
			v[etcd.Variable(name)] = given
		}
	}
}

// hasPeerSource reports whether another source than the endpoints is set.
func (v Values) hasPeerSource() bool {
	return slices.ContainsFunc(discover.SourceFlags, func(name string) bool { return name != discover.SourceEndpoints && v[name].Text != "" })
}

// HasSource reports whether a setting says where the cluster is.
func (v Values) HasSource() bool { return v.hasPeerSource() || v["endpoints"].Text != "" }

// HasSourceFrom is like HasSource, for the settings that were set in one way.
func (v Values) HasSourceFrom(by discover.SetBy) bool {
	return slices.ContainsFunc(discover.SourceFlags, func(name string) bool { return v[name].Text != "" && v[name].Origin.SetBy == by })
}

// IsSource reports whether a setting is a source, or a part of one.
func IsSource(name string) bool {
	return slices.Contains(discover.SourceFlags, name) || name == "discovery-srv-name" || name == "discovery-endpoints"
}

// OnlyEndpointsVariable reports whether nothing but a variable with endpoints says where the cluster is.
func (v Values) OnlyEndpointsVariable() bool {
	return !v.hasPeerSource() && v["endpoints"].Origin.SetBy == discover.SetByVariable
}

// readLastResort fills c.lastResort, and adds a note for each variable that can't count.
func (c *Config) readLastResort() error {
	l := &c.lastResort
	l.ca, l.cert, l.key = c.values["ETCD_CACERT"].Text, c.values["ETCD_CERT"].Text, c.values["ETCD_KEY"].Text

	ignore := func(field *string, reason string) {
		if *field != "" {
			c.Notes.Add(c.Where(field), reason, "")
			*field = ""
		}
	}
	for _, field := range []*string{&l.ca, &l.cert, &l.key} {
		if isFileContent(*field) {
			ignore(field, "it isn't a path, but the content of a file")
		}
	}

	if c.CACertFile != "" {
		ignore(&l.ca, c.Where(&c.CACertFile)+" is set")
	}

	switch {
	case c.ClientCertFile != "" && c.ClientKeyFile == "":
		c.ClientKeyFile, l.key = l.key, ""
	case c.ClientCertFile == "" && c.ClientKeyFile != "":
		c.ClientCertFile, l.cert = l.cert, ""
	}
	if c.ClientCertFile != "" || l.cert == "" || l.key == "" {
		reason := "it needs both ETCD_CERT and ETCD_KEY"
		if c.ClientCertFile != "" {
			reason = c.Where(&c.ClientCertFile) + " is set"
		}
		ignore(&l.cert, reason)
		ignore(&l.key, reason)
	}

	given, isSet := c.values["ETCD_ENDPOINTS"]
	for _, raw := range SplitList(given.Text) {
		endpoint, err := source.ParseEndpoint(raw, c.likelyMemberFiles().isSet())
		if err = cmp.Or(CheckList("its value", raw), err); err != nil {
			c.Notes.Add(given.Where, err.Error(), "")
			l.endpoints = nil
			break
		}
		l.endpoints = append(l.endpoints, endpoint)
	}
	c.Sources.LastEndpoints, c.Sources.HasLastEndpoints = l.endpoints, isSet
	return nil
}

// lastResortTLS is what the files of a lastResort contained when they could last be loaded.
type lastResortTLS struct {
	cas  []*x509.Certificate
	pair *tls.Certificate
}

// addTo loads the files, and adds them to the configuration for members. A member's certificate may then also be signed
// by ETCD_CACERT, and a member is sent ETCD_CERT if it accepts no other certificate.
func (l *lastResortTLS) addTo(ctx context.Context, conf *tls.Config, c *Config, logger *slog.Logger) {
	f := c.lastResort.files()
	caErr, pairErr := c.checkStored(f.ca), cmp.Or(c.checkStored(f.cert), c.checkStored(f.key))
	if caErr == nil {
		var cas []*x509.Certificate
		if cas, caErr = c.readCAs(ctx, f.ca, logger); caErr == nil {
			l.cas = cas
		}
	}
	if pairErr == nil {
		var pair *tls.Certificate
		pair, pairErr = c.loadPair(ctx, f, x509.ExtKeyUsageClientAuth, logger)
		l.pair = cmp.Or(pair, l.pair)
	}

	for _, err := range []error{caErr, pairErr} {
		if err != nil {
			logger.Warn("a file isn't loaded; it may be meant for another program", "error", err, "hint", console.Hint(err))
		}
	}

	if len(l.cas) > 0 && conf.RootCAs == nil {
		system, _ := x509.SystemCertPool()
		conf.RootCAs = cmp.Or(system, x509.NewCertPool())
	}
	for _, ca := range l.cas {
		conf.RootCAs.AddCert(ca)
	}
	if l.pair != nil && !slices.ContainsFunc(conf.Certificates, func(own tls.Certificate) bool { return own.Leaf.Equal(l.pair.Leaf) }) {
		conf.Certificates = append(conf.Certificates, *l.pair)
	}
}

// checkStored returns an error unless a variable is empty or names a regular file. The error doesn't have the value,
// which may be another program's secret.
func (c *Config) checkStored(file *string) error {
	if info, err := os.Stat(*file); *file != "" && (err != nil || !info.Mode().IsRegular()) {
		return c.Bad(file, "check its path and the permissions", "this user finds no regular file there")
	}
	return nil
}

// likelyMemberFiles returns the files to name in messages about connections to members.
func (c *Config) likelyMemberFiles() tlsFiles {
	if last := c.lastResort.files(); last.isSet() && !c.memberFiles().isSet() {
		return last
	}
	return c.memberFiles()
}
