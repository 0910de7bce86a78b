package lookup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/userfile"
	"etcdops/promote/etcd"
)

// Purpose is what a command does with the cluster or the agent that it asks.
type Purpose int

// The purposes.
const (
	ToShow       Purpose = iota // it only prints, and says what it has asked
	ToCheck                     // its exit code is a verdict
	ToChange                    // it changes something, so it refuses if the operator may mean another cluster
	ToDelete                    // it deletes data, so it also refuses if two clusters can't be compared
	toRunEtcdctl                // like ToChange, but it accepts any etcd at the default URLs, as etcdctl does
	toDiscover                  // it shows a search
	toControl                   // it needs an agent
	toConnect                   // it is an ordinary client of an agent, or of named URLs
)

func (p Purpose) changes() bool { return p == ToChange || p == ToDelete || p == toRunEtcdctl }

func (p Purpose) acts() bool { return p == ToCheck || p.changes() }

func (p Purpose) needsAgent() bool { return p == toControl || p == toConnect }

// facts are all that choose knows.
type facts struct {
	purpose Purpose

	given   config.Given
	values  config.Values  // the settings in given, without the config file
	conf    *config.Config // the settings as a proxy reads them; after a refusal, only values, or nil
	refusal error          // why a proxy would refuse the config file, or nil
	file    *etcdFile      // the config file, unless it is only a proxy's

	inDemo   bool
	hasState bool                  // etcdops has used dataDir
	dataDir  string                // see Finder.NamedDir
	inDir    *control.Registration // the agent in dataDir, which may not be running

	etcdctlVariables                   []string // see config.EtcdctlVariables
	etcdctlHasCluster, etcdctlHasFiles bool     // whether those variables name a cluster, and TLS files

	// These are only gathered if the settings name nothing, because a frozen agent makes that slow.
	agents    searchResult
	othersErr error // the error that lists agents.others; nil if there are none
	service   service
	files     []*etcdFile // etcd's settings files on this machine, in the order of the platforms
}

// service is what the packaged service has left in its data directory.
type service struct {
	dataDir                             string
	hasList, hasMember, hasFailedMember bool
	foundPortTaken                      bool // it has found another program's member at its port, and has recorded that
}

// etcdFile is a file with etcd's settings, and what only the disk or DNS can tell about it.
type etcdFile struct {
	*platform.Etcd
	isMember       bool // it has a member's settings, rather than a client's
	isOurs         bool // it is in etcdops's directory, or names a data directory that etcdops has used
	hasDefaultPort bool // its member listens where an etcd without settings would
}

func newEtcdFile(ctx context.Context, file *platform.Etcd) *etcdFile {
	listeners := slices.Concat(file.ListenURLs(), file.ListenPeerURLs())
	return &etcdFile{
		Etcd: file, isMember: file.IsMember(), isOurs: file.IsOurs(),
		hasDefaultPort: file.IsMember() && collide(ctx, listeners, []string{platform.DefaultClientURL, platform.DefaultPeerURL}),
	}
}

// DropEmpty removes the flags that could choose a cluster, but are empty. A script's variable is then probably unset, so
// it returns an error unless another flag names the cluster. Before a change, the same holds for a config file of zero bytes.
func (f Finder) DropEmpty(ctx context.Context, purpose Purpose, given config.Given) error {
	empty := ""
	for _, name := range append([]string{"cluster-id", "discovery-endpoints", "discovery-srv-name"}, choosingFlags...) {
		if flag, isSet := given.Flags[name]; isSet && strings.Trim(flag.Text, ", \t\r\n") == "" {
			empty = flag.Where
			delete(given.Flags, name)
			delete(given.Variables, name) // the flag overrides it
		}
	}

	if given.HasFlag("data-dir") || given.HasFlag(discover.SourceFlags...) {
		return nil
	}
	if path := given.File(); purpose.changes() && isEmptyFile(ctx, path.Text) {
		return console.UsageError("write the settings into that file, or leave it out", "%s: %s is empty", path.Where, path.Text)
	}

	if empty == "" {
		return nil
	}

	// --config-file may still name the cluster: with a source, or as the file of a proxy, which has a data directory.
	file, _ := platform.Named(ctx, f.Root, given.Flags[config.FileFlag].Text)
	if file != nil && !file.IsEmpty() && (file.HasSource() || file.IsOurs()) {
		return nil
	}
	return console.UsageError("give it a value, or leave it out", "%s is empty", empty)
}

func isEmptyFile(ctx context.Context, path string) bool {
	content, err := userfile.Read(ctx, path, userfile.TextLimit)
	return err == nil && len(content) == 0
}

// readSettings returns the facts in a command's flags, variables and config file.
func (f Finder) readSettings(ctx context.Context, purpose Purpose, given config.Given) (_ *facts, err error) {
	k := &facts{purpose: purpose, given: given, inDemo: f.demoDir(given) != ""}
	if k.values, err = given.WithoutFile(); err != nil {
		return nil, err
	}

	all, refusal := given.Read(ctx)
	k.dataDir = f.namedDir(given, all)
	k.hasState = datadir.Exists(filepath.Join(k.dataDir, datadir.StateDir))
	if purpose == toConnect { // a proxy's file has the members' URLs and TLS files, not those for its clients
		f.noteUnread(ctx, given, refusal)
		k.conf, err = k.values.Parse()
		return k, err
	}

	if refusal == nil {
		k.conf, refusal = all.Parse()
	}
	if path := given.File().Text; path != "" {
		if file, _ := platform.Named(ctx, f.Root, path); file != nil && (!file.IsYAML || file.IsMember()) {
			k.file = newEtcdFile(ctx, file)
		}
	}

	k.refusal = refusal
	switch {
	case refusal == nil:
		f.SayNotes(k.conf.Notes)
	case k.file == nil:
		return nil, refusal
	default:
		// The file may be etcd's, so parse the other settings without it. They may be incomplete, such as --cert without
		// --key. If the command uses the file, that may complete them. k.conf then stays nil, and the
		// file's candidate makes its settings from k.values.
		k.conf, err = k.values.Parse()
		if err != nil && !k.usesNamedCluster() {
			return nil, err
		}
	}

	if k.inDemo {
		k.conf.DataDir = k.dataDir
	}
	return k, nil
}

// namedDir is NamedDir, for settings that have been read.
func (f Finder) namedDir(given config.Given, all config.Values) string {
	if given.HasFlag("data-dir") {
		return given.Flags["data-dir"].Text
	}
	if dir := f.demoDir(given); dir != "" {
		return dir
	}
	if dir := all["data-dir"].Text; dir != "" && datadir.Exists(filepath.Join(dir, datadir.StateDir)) {
		return dir
	}
	return ""
}

// noteUnread prints the error of settings that could have named a data directory. err may be nil.
func (f Finder) noteUnread(ctx context.Context, given config.Given, err error) {
	if err != nil && ctx.Err() == nil && !given.HasFlag("data-dir", "endpoints") && f.demoDir(given) == "" {
		f.Notef("the variables are ignored: %v", err)
	}
}

// addEtcdctl adds the facts in etcdctl's variables.
func (f Finder) addEtcdctl(k *facts) {
	k.etcdctlVariables, k.etcdctlHasCluster = config.EtcdctlVariables(f.Getenv), config.EtcdctlNamesCluster(f.Getenv)
	k.etcdctlHasFiles = slices.ContainsFunc(config.EtcdctlFileVariables, func(name string) bool { return f.Getenv(name) != "" })
}

// addMachine adds the facts about this machine, as far as the settings leave the choice open.
func (f Finder) addMachine(ctx context.Context, k *facts) {
	if k.usesNamedCluster() {
		return
	}
	if k.dataDir != "" {
		k.inDir = f.agentIn(ctx, k.dataDir)
		return
	}

	k.agents = f.search(ctx)
	if len(k.agents.others) > 0 {
		k.othersErr = skippedFailure(k.agents.others)
	}
	k.service = service{
		dataDir: f.ServiceDataDir, hasList: f.serviceHas(datadir.ProxyDir), hasMember: f.serviceHas(etcd.MemberDir),
		hasFailedMember: f.serviceHasFailedMember(), foundPortTaken: f.serviceFoundPortTaken(),
	}
	if k.purpose.needsAgent() {
		return
	}

	if info, err := os.Stat(k.conf.DataDir); err == nil && !datadir.Trusted(info) {
		k.conf.DataDir = "" // another user owns the directory, and may have put other servers into its cluster file
	}

	if len(k.agents.proxies) > 0 {
		return
	}
	for _, file := range platform.Find(f.Root) {
		if file.Err != nil || file.HasSource() {
			k.files = append(k.files, newEtcdFile(ctx, file))
		}
	}
}

// agentIn returns the agent in a data directory. If this user can't enter the directory, a search may still
// find the agent's client URLs.
func (f Finder) agentIn(ctx context.Context, namedDir string) *control.Registration {
	if _, err := os.Lstat(control.Socket(namedDir)); errors.Is(err, os.ErrPermission) {
		absolute, _ := filepath.Abs(namedDir)
		found := f.search(ctx)
		for _, r := range slices.Concat(found.proxies, found.others) {
			if r.Forbidden && r.skipReason == notSkipped && r.DataDir == absolute {
				return r.Registration
			}
		}
	}
	return control.Named(namedDir)
}
