package platform

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
)

const flagsHint = "name the cluster with --endpoints, --cacert, --cert and --key, instead of this file"

// These lines show the format of a file.
var (
	variableLine = regexp.MustCompile(`(?m)^[ \t]*(export[ \t]+)?(ETCD\w*|\w*(OPTS|OPTIONS|ARGS|FLAGS))[ \t]*=`)
	keyLine      = regexp.MustCompile(`(?m)^[a-z][a-z-]*:(\s|$)`)
	anyKey       = regexp.MustCompile(`(?m)^[^#;=\n]*:`)
)

// parse reads the settings in any of the three formats. As in etcd, a config file replaces all flags and variables.
func (e *Etcd) parse(root string, content []byte) (err error) {
	file := yamlfile.Parse(e.Path, content)
	paths := hostPaths{dirs: e.dirs(root)}
	switch text := file.Text; {
	case file.IsManifest:
		paths.container, err = e.parseManifest(file)
	case variableLine.MatchString(text) && !keyLine.MatchString(text), e.Platform != nil && !anyKey.MatchString(text):
		err = e.parseVariables(file)
	default:
		e.IsYAML = true
		e.ConfigFile = e.Path
		err = e.parseConfig(file)
	}
	if named := e.values[config.FileFlag]; named.Text != "" && err == nil {
		named = paths.find(named)
		paths.dirs = slices.Insert(paths.dirs, 1, filepath.Dir(named.Text))
		e.ConfigFile = named.Text
		err = e.readConfig(named)
	}
	e.values.MapPaths(paths.find)
	return err
}

// readConfig reads the config file that a flag or a variable names.
func (e *Etcd) readConfig(path config.Value) error {
	content, err := e.read(path.Text)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return console.Fail(console.ExitNoCluster, fmt.Errorf("%s: %w", path.Where, err), console.Hint(err))
	case err != nil:
		return err
	}
	return e.parseConfig(yamlfile.Parse(path.Text, content))
}

func (e *Etcd) parseConfig(file *yamlfile.File) (err error) {
	e.values, err = config.ParseEtcdFile(file)
	// etcd ignores further documents. They are only reported as the reason why a file that was found names no cluster.
	if errors.Is(err, config.ErrFurtherDocuments) && (isLocated(e.values) || e.IsNamed() || !e.IsYAML) {
		return nil
	}
	return err
}

var (
	urlSettings = []string{"advertise-client-urls", "initial-advertise-peer-urls", "listen-client-urls", "listen-peer-urls", "initial-cluster", "endpoints"}
	// locators are the settings that say where a cluster is.
	locators = slices.Concat(urlSettings, []string{"discovery", "discovery-srv", "discovery-token", config.FileFlag})
)

// isLocated reports whether settings say where the cluster is.
func isLocated(values config.Values) bool {
	return slices.ContainsFunc(locators, func(name string) bool { return values[name].Text != "" })
}

// unlocatedError is about a part of a file that can't be read, while the rest doesn't say where the cluster is.
type unlocatedError struct{ error }

func (e unlocatedError) Unwrap() error { return e.error }

// unlessLocated returns the error for a part that can't be read, if the file would otherwise stand for whatever listens at
// etcd's default URLs. unread may be nil.
func unlessLocated(values config.Values, unread error) error {
	if unread == nil || isLocated(values) {
		return nil
	}
	return unlocatedError{unread}
}

// memberFlag matches a text with a flag that only an etcd member has.
var memberFlag = regexp.MustCompile(`(^|\s)--?((listen|advertise|initial-advertise)-(client|peer)-urls|initial-cluster)(=|\s|$)`)
