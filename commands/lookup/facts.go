package lookup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/choose"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/remote"
	"etcdops/discover/userfile"
	"etcdops/promote/etcd"
)

// facts are what package choose needs, and the things that its ways refer to.
type facts struct {
	choose.Facts

	given   config.Given
	values  config.Values  // the settings in given, without the config file
	all     config.Values  // the settings as a proxy reads them; after a refusal, the same as values
	inFile  config.Values  // the settings in a proxy's config file alone
	refusal error          // why a proxy would refuse the config file, or nil
	file    *platform.Etcd // the config file, unless it is only a proxy's

	dataDir string                // see Finder.NamedDir
	inDir   *control.Registration // the agent in dataDir, which may not be running

	// These are only gathered if the choice depends on the machine, because a frozen agent makes that slow.
	agents searchResult
	files  map[string]*platform.Etcd // choose.Machine.Files, by their paths
}

// DropEmpty removes the flags that could choose a cluster, but are empty. A script's variable is then probably unset, so
// it returns an error unless another flag names the cluster. Before a change, the same holds for a config file of zero bytes.
func (f Finder) DropEmpty(ctx context.Context, command choose.Command, given config.Given) error {
	empty := ""
	for _, name := range append([]string{"cluster-id", "discovery-endpoints", "discovery-srv-name"}, ChoosingFlags...) {
		if flag, isSet := given.Flags[name]; isSet && strings.Trim(flag.Text, ", \t\r\n") == "" {
			empty = flag.Where
			delete(given.Flags, name)
			delete(given.Variables, name) // the flag overrides it
		}
	}

	if given.HasFlag("data-dir") || given.HasFlag(discover.SourceFlags...) {
		return nil
	}
	if path := given.File(); command.Changes() && isEmptyFile(ctx, path.Text) {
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
func (f Finder) readSettings(ctx context.Context, command choose.Command, given config.Given) (_ *facts, err error) {
	k := &facts{given: given, Facts: choose.Facts{
		Command: command, DataDirFlag: given.HasFlag("data-dir"), DataDirVariable: given.Variables["data-dir"].Text != "",
		InDemo: f.demoDir(given) != "", EndpointsFlag: given.HasFlag("endpoints"), SourceFlag: given.HasFlag(discover.SourceFlags...),
		EtcdctlCluster: config.EtcdctlNamesCluster(f.Getenv),
		EtcdctlFiles:   slices.ContainsFunc(config.EtcdctlFileVariables, func(name string) bool { return f.Getenv(name) != "" }),
	}}
	k.HasSearchFlags = !given.HasFlag(config.FileFlag) && (len(given.Flags) > 1 || (len(given.Flags) == 1 && !k.DataDirFlag))
	if k.values, err = given.WithoutFile(); err != nil {
		return nil, err
	}

	k.all, k.refusal = given.Read(ctx)
	k.dataDir = f.namedDir(given, k.all)
	k.DataDirIsOurs = k.dataDir != "" && datadir.Exists(filepath.Join(k.dataDir, datadir.StateDir))
	if command == choose.SmokeTest { // a proxy's file has the members' URLs and TLS files, not those for its clients
		f.noteUnread(ctx, given, k.refusal)
		k.all, k.SourceVariable = k.values, k.values["endpoints"].Text != ""
		return k, nil
	}

	if err := f.addConfig(ctx, k); err != nil {
		return nil, err
	}
	k.SourceVariable = k.all.HasSourceFrom(discover.SetByVariable)
	return k, nil
}

// addConfig adds the facts about the config file, if there is one. It returns an error if a proxy would refuse the
// settings, unless the file may be etcd's.
func (f Finder) addConfig(ctx context.Context, k *facts) error {
	var conf *config.Config
	if k.refusal == nil {
		conf, k.refusal = k.all.Parse()
	}
	if k.refusal == nil {
		f.SayNotes(conf.Notes)
		k.HasTLSFiles = k.EtcdctlFiles || conf.MemberFiles() != remote.TLSFiles{}
	} else {
		k.all = k.values
	}

	path := k.given.File()
	if path.Text == "" {
		return k.refusal
	}
	k.inFile, _ = config.Given{Flags: config.Values{config.FileFlag: path}}.Read(ctx) // any error is in k.refusal too
	file, _ := platform.Named(ctx, f.Root, path.Text)
	k.Config = choose.Config{IsFlag: k.given.HasFlag(config.FileFlag), HasSource: k.inFile.HasSource(), Owner: k.ownerOf(file)}
	if k.Config.Owner == choose.OfProxy {
		return k.refusal
	}
	k.file = file
	return nil
}

// ownerOf says whose settings the config file has. file is nil if it can't be read.
func (k *facts) ownerOf(file *platform.Etcd) choose.Owner {
	isAccepted, isDiscover := k.refusal == nil, k.Command == choose.Discover
	switch {
	case file == nil, file.IsYAML && !file.IsMember(), isAccepted && k.dataDir != "":
		return choose.OfProxy
	case file.Platform != nil, !isAccepted && !file.IsYAML: // it is in a platform's place, or in a format that no proxy reads
		return choose.OfEtcd
	case !isAccepted && isDiscover && (file.IsOurs() || k.dataDir != ""): // people check a proxy's file with "discover"
		return choose.OfProxy
	case !isAccepted:
		return choose.OfEtcdOrBroken
	case !k.all.HasSource(), k.all.OnlyEndpointsVariable() && !isDiscover: // as a proxy's file, it would name no cluster
		return choose.OfEtcd
	}
	return choose.OfEither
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

// addMachine adds the facts about this machine, as far as the settings leave the choice open.
func (f Finder) addMachine(ctx context.Context, k *facts) {
	if k.dataDir != "" {
		k.inDir = f.agentIn(ctx, k.dataDir)
		k.ProxyIsOtherUsers = k.inDir.Forbidden
	}
	if !k.DependsOnMachine() {
		return
	}

	k.agents = f.search(ctx)
	k.Machine = choose.Machine{
		Proxies: len(k.agents.proxies), ProxyIsOtherUsers: len(k.agents.proxies) == 1 && k.agents.proxies[0].Forbidden,
		IsProxyBlocked:   k.agents.skips(notStarted) || k.agents.skips(silent),
		ServiceHasMember: f.serviceHas(etcd.MemberDir), ServiceHasFailed: f.serviceHasFailedMember(),
	}
	hasHadCluster := k.ServiceHasMember || f.serviceHas(datadir.ProxyDir)
	k.IsProxyUnused = !k.agents.skips(silent) && !k.ServiceHasFailed && (!hasHadCluster || f.serviceFoundPortTaken())
	if k.Proxies == 0 && !k.Command.NeedsProxy() {
		f.addFiles(k)
	}
}

// addFiles adds the files in which the platforms keep etcd's settings.
func (f Finder) addFiles(k *facts) {
	k.Files, k.files = nil, map[string]*platform.Etcd{}
	for _, file := range platform.Find(f.Root) {
		if file.Err != nil || file.HasSource() {
			k.files[file.Path] = file
			k.Files = append(k.Files, choose.File{
				Path: file.Path, IsMember: file.IsMember(), Data: dataOf(file), Identifies: file.NamesCluster(),
				IsEmpty: file.IsEmpty(), IsUnreadable: file.Err != nil,
			})
		}
	}
}

func dataOf(file *platform.Etcd) choose.Data {
	switch _, err := os.Stat(filepath.Join(file.DataDir(), etcd.MemberDir)); {
	case file.DataDir() == "", errors.Is(err, os.ErrPermission):
		return choose.DataUnknown
	case err != nil:
		return choose.DataGone
	}
	return choose.DataPresent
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

// DemoVariable tells the commands inside "etcdops demo -- COMMAND" which proxy is the demo's. ETCD_DATA_DIR can't do
// that: an etcd or a proxy that COMMAND starts would use it, too.
const DemoVariable = "ETCDOPS_DEMO"

// DemoEntry returns DemoVariable as NAME=value, for a command with these other variables.
func DemoEntry(environ []string, dataDir string) string {
	return DemoVariable + "=" + fingerprint(&console.Console{Environ: environ}) + dataDir
}

// fingerprint changes with each variable that chooses a cluster or a proxy. It ends with a space.
func fingerprint(c *console.Console) string {
	hash := sha256.New()
	for _, name := range ChoosingFlags {
		fmt.Fprintln(hash, c.Getenv(etcd.Variable(name)))
	}
	return fmt.Sprintf("%.8x ", hash.Sum(nil))
}

// ChoosingFlags are the settings that choose a cluster or a proxy.
var ChoosingFlags = append([]string{"data-dir", config.FileFlag}, discover.SourceFlags...)

// demoDir returns the data directory of the demo in which this command runs. It returns "" outside a demo, and if a
// flag or a variable that was changed inside the demo chooses something else.
func (f Finder) demoDir(given config.Given) string {
	dir, found := strings.CutPrefix(f.Getenv(DemoVariable), fingerprint(f.Console))
	if !found || given.HasFlag(ChoosingFlags...) {
		return ""
	}
	return dir
}
