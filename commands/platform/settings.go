package platform

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/userfile"
)

// Config returns the settings with which a command asks this cluster. The settings in given override the file's,
// but a source in a variable is only another way to the file's cluster.
func (e *Etcd) Config(ctx context.Context, given config.Values) (*config.Config, error) {
	_, lacksOnlyURLs := errors.AsType[unlocatedError](e.Err)
	if e.Err != nil && (!lacksOnlyURLs || !given.HasSource() || given.OnlyEndpointsVariable()) {
		return nil, e.Err
	}
	e.IsOverridden = slices.ContainsFunc(slices.Collect(maps.Keys(given)), func(name string) bool { return name != config.FileFlag })
	e.HasOtherURLs = given.HasSourceFrom(discover.SetByFlag)

	values, given, isExpected := e.sources(), maps.Clone(given), e.IsMember()
	given.SetLastResortAside(values, given)
	switch {
	case e.HasOtherURLs, !values.HasSource(), !e.hasAddress() && given.HasSource() && !given.OnlyEndpointsVariable():
		values, isExpected = config.Values{}, false
	case given.HasSource():
		addVariables(values, given)
		isExpected = true
	}

	for _, name := range []string{"cluster-id", "tls-min-version", "tls-max-version", "cipher-suites", "peer-auto-tls", "tls-server-name", "peer-tls-server-name"} {
		values[name] = e.values[name]
	}

	v := e.values
	peer := pair{v["peer-cert-file"], v["peer-key-file"]}
	// Without the peer files, the client URLs still tell everything.
	peerFiles, _ := e.tlsFiles(ctx, config.Peers, v["peer-trusted-ca-file"], given, pair{v["peer-client-cert-file"], v["peer-client-key-file"]}, peer)
	maps.Copy(values, peerFiles)

	if e.usesTLS() {
		ca := cmp.Or(v["cacert"], v["trusted-ca-file"], v["peer-trusted-ca-file"])
		files, err := e.tlsFiles(ctx, config.Members, e.serverCA(ctx, ca), given,
			pair{v["client-cert-file"], v["client-key-file"]}, e.platformPair(ca), pair{v["cert-file"], v["key-file"]}, peer)
		if err != nil {
			return nil, e.explain(err)
		}
		maps.Copy(values, files)
	}

	conf, err := parse(values, given)
	if err != nil {
		return nil, cmp.Or(e.wrongURL(values), err)
	}
	if isExpected {
		conf.Sources.Expected = e
	}
	return conf, nil
}

// wrongURL returns the error for the setting from which sources has a wrong URL, or nil. Unlike the joined URLs, that
// setting has a line in the file.
func (e *Etcd) wrongURL(sources config.Values) error {
	if _, err := parse(config.Values{"initial-cluster": sources["initial-cluster"], "endpoints": sources["endpoints"]}, nil); err == nil {
		return nil
	}
	for _, name := range urlSettings {
		source := "endpoints"
		if name == "initial-cluster" {
			source = name
		}
		if _, err := parse(config.Values{source: e.values[name]}, nil); err != nil {
			return err
		}
	}
	return nil
}

// addVariables moves the URLs in given behind those of a file, and drops the other sources: the variables may be
// those of another etcd or program on this machine.
func addVariables(file, given config.Values) {
	for _, name := range []string{discover.SourceInitialCluster, discover.SourceEndpoints} {
		if given[name].Text != "" {
			urls := file[name]
			urls.Text = strings.TrimPrefix(urls.Text+","+given[name].Text, ",")
			file[name] = urls
		}
	}
	maps.DeleteFunc(given, func(name string, v config.Value) bool {
		return config.IsSource(name) && v.Origin.SetBy == discover.SetByVariable
	})
}

// HasSource reports whether the file says where to look for a cluster.
func (e *Etcd) HasSource() bool { return e.sources().HasSource() }

// sources returns the settings that say where the cluster is. The member itself comes first, because the others
// in the file may have left long ago. A member only needs a discovery service for its first start.
func (e *Etcd) sources() config.Values {
	values, names := config.Values{}, []string{"discovery-srv", "discovery-srv-name"}
	if !e.IsMember() {
		names = append(names, "discovery", "discovery-proxy", "discovery-token", "discovery-endpoints")
	}
	for _, name := range names {
		values[name] = e.values[name]
	}

	values["initial-cluster"] = config.FileValue(e.Path, "the peer URLs", strings.Join(slices.Concat(e.PeerURLs(), e.urls("initial-cluster")), ","))
	if !e.IsEmpty() { // if another member has that client port, a call without TLS would take seconds to fail
		values["endpoints"] = config.FileValue(e.Path, "the client URLs", strings.Join(dialable(slices.Concat(e.clientURLs(), e.urls("endpoints"))), ","))
	}
	return values
}

// usesTLS reports whether clients may need the TLS files.
func (e *Etcd) usesTLS() bool {
	return !e.IsMember() || e.values["cert-file"].Text != "" || slices.ContainsFunc(e.clientURLs(), func(raw string) bool {
		u, err := member.ParseURL(raw)
		return err == nil && member.IsSecure(u)
	})
}

// serverCA returns the CA for the members' client URLs. That is usually the trusted CA in the file, but not always:
// etcd itself only uses that CA to check clients.
func (e *Etcd) serverCA(ctx context.Context, usual config.Value) config.Value {
	cert, peers := e.values["cert-file"], e.values["peer-trusted-ca-file"]
	usual.Guard, cert.Guard, peers.Guard = e.Guard, e.Guard, e.Guard
	return config.CAOf(ctx, cert, usual, peers, config.Value{})
}

// pair is a certificate with its key.
type pair struct{ cert, key config.Value }

// platformPair returns the client certificate that the platform keeps beside the CA, if it is there.
func (e *Etcd) platformPair(ca config.Value) pair {
	if e.Platform == nil || e.Platform.client == "" || ca.Text == "" {
		return pair{}
	}
	path, where := filepath.Join(filepath.Dir(ca.Text), e.Platform.client), "the client certificate of "+e.Platform.Name
	if !datadir.Exists(path + ".crt") {
		return pair{}
	}
	return pair{config.Value{Text: path + ".crt", Where: where}, config.Value{Text: path + ".key", Where: where}}
}

// tlsFiles returns the settings for one use of TLS, with the first of the pairs that can be loaded and is valid for
// a client. If there is no such pair, it returns the first pair's error, unless the member asks for no certificate.
func (e *Etcd) tlsFiles(ctx context.Context, use string, ca config.Value, given config.Values, pairs ...pair) (_ config.Values, first error) {
	prefix, caName := "", "cacert"
	if use == config.Peers {
		prefix, caName = "peer-", "peer-trusted-ca-file"
	}

	// The operator's settings with these names only count while the settings that are set below are empty.
	if given[prefix+"trusted-ca-file"].Text != "" {
		ca = config.Value{}
	}
	pairs = slices.DeleteFunc(pairs, func(p pair) bool { return p.cert.Text == "" || given[prefix+"cert-file"].Text != "" })
	if len(pairs) == 0 || (e.IsMember() && e.values[prefix+"trusted-ca-file"].Text == "") {
		pairs = append(pairs, pair{})
	}

	for _, p := range pairs {
		ca.Guard, p.cert.Guard, p.key.Guard = e.Guard, e.Guard, e.Guard
		files := config.Values{caName: ca, prefix + "client-cert-file": p.cert, prefix + "client-key-file": p.key}
		conf, err := parse(files, given)
		if err == nil {
			_, err = conf.LoadTLS(ctx, slog.New(slog.DiscardHandler), use)
		}
		if err == nil {
			return files, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// explain replaces the hint for a TLS file, which is meant for a proxy's own files.
func (e *Etcd) explain(err error) error {
	path, isPath := errors.AsType[*fs.PathError](err)
	failure, hasHint := errors.AsType[*console.Failure](err)
	switch {
	case isPath && errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		return unreadable(path.Path+", which belongs to the etcd in "+e.Path+",", err)
	case userfile.IsOutOfDate(err) && e.Platform != nil && e.Platform.Renew != "":
		return console.Fail(console.ExitNoCluster, err, "it has expired, unless the clock is wrong; to renew the certificates: "+e.Platform.Renew)
	case isPath && !errors.Is(err, fs.ErrNotExist) && !e.IsNamed():
		return console.Fail(console.ExitNoCluster, err, prose.F("if you trust these files, add: %s", e.Flag()))
	case hasHint:
		return console.Fail(failure.Code, err, console.Hint(err)+"; or name other files with --cacert, --cert and --key")
	}
	return err
}

// parse returns a configuration without a data directory, because the directory in the settings is etcd's.
func parse(values, given config.Values) (*config.Config, error) {
	values = maps.Clone(values)
	maps.DeleteFunc(values, func(_ string, v config.Value) bool { return v.Text == "" })
	maps.Copy(values, given)
	conf, err := values.Parse()
	if err == nil {
		conf.DataDir = ""
	}
	return conf, err
}
