package lookup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/remote"
)

// Connection is how another program reaches the cluster that "proxy members" would ask.
type Connection struct {
	Endpoint string // a client URL, or several with the same scheme, separated by commas
	Files    remote.TLSFiles
	Guard    *config.Guard // the protection for Files; nil if the operator has named them
}

// HasSeveralEndpoints reports whether Endpoint is a list.
func (c Connection) HasSeveralEndpoints() bool { return strings.Contains(c.Endpoint, ",") }

// etcdctlsDefault is the endpoint of an etcdctl without settings.
const etcdctlsDefault = "127.0.0.1:2379"

// ForEtcdctl returns the TLS files of "proxy members" and, unless the line has endpoints, a member that answers. The
// TLS files on the line itself replace those that would be found.
func (f Finder) ForEtcdctl(ctx context.Context, c *cli.Context, line *cmdline.Etcdctl) (Connection, error) {
	given := config.NewGiven(c, f.Getenv)
	for name, text := range line.Given { // these are from etcdctl's flags, or from its variables
		isTLSFile := text != "" && slices.Contains([]string{"cacert", "cert", "key"}, name)
		isChoosingFlag := slices.Contains(choosingFlags, name) && slices.Contains(line.Flags, name)
		if isTLSFile || isChoosingFlag {
			given.AddFlag(name, text)
		}
	}
	if err := f.DropEmpty(ctx, toRunEtcdctl, given); err != nil {
		return Connection{}, err
	}

	if line.NamesCluster() {
		return f.filesForEtcdctl(ctx, given, line)
	}
	return f.chooseForEtcdctl(ctx, toRunEtcdctl, given, line)
}

// filesForEtcdctl is for a line that has its endpoints, and may only lack TLS files.
func (f Finder) filesForEtcdctl(ctx context.Context, given config.Given, line *cmdline.Etcdctl) (Connection, error) {
	areEndpointsFromVariable := !given.HasFlag(discover.SourceFlags...)
	if areEndpointsFromVariable && given.HasFlag(config.FileFlag) {
		if err := f.Quiet().checkEtcdctlsVariables(ctx, given); err != nil {
			return Connection{}, err
		}
	}

	hasFiles := line.Given["cacert"] != "" && line.Given["cert"] != "" && line.Given["key"] != ""
	if hasFiles || strings.HasPrefix(line.Given["endpoints"], "unix:") { // with files, etcdctl would speak TLS there
		return Connection{}, nil
	}

	// The choice only decides about the TLS files.
	maps.DeleteFunc(given.Flags, func(name string, _ config.Value) bool { return slices.Contains(discover.SourceFlags, name) })
	conn, err := f.chooseForEtcdctl(ctx, ToShow, given, line)
	if err != nil && !given.HasFlag(config.FileFlag) { // the operator's flags may be enough
		f.Notef("etcdctl gets only your own flags: %v", err)
		return Connection{}, nil
	}
	return conn, err
}

// chooseForEtcdctl chooses a target as "proxy members" does, and returns what the line lacks to reach it.
func (f Finder) chooseForEtcdctl(ctx context.Context, purpose Purpose, given config.Given, line *cmdline.Etcdctl) (conn Connection, _ error) {
	k, err := f.readSettings(ctx, purpose, given)
	if err != nil {
		return conn, err
	}

	t, err := f.find(ctx, k, remote.Credentials{}) // there is a target even after an error
	t.hasTriedEtcdctl = true                       // etcdctl logs in by itself
	if refusal := t.checkRivals(ctx, k); refusal != nil {
		return conn, refusal
	}
	switch {
	case err != nil: // there is nothing to ask
	case line.NamesCluster():
		conn, err = t.tlsFilesFor(ctx, line)
	default:
		conn, err = f.connectionTo(ctx, t, line)
	}

	// An operator who brings a CA may also have flags that we lack, such as --insecure-skip-tls-verify. So etcdctl gets
	// its own chance, unless its default endpoint could be another cluster than the intended one.
	if err != nil && !line.NamesCluster() && given.HasFlag("cacert") && t.meansAnyEtcd(k) {
		f.Notef("etcdctl uses its default endpoint, %s: %v", etcdctlsDefault, err)
		return Connection{Endpoint: etcdctlsDefault}, nil
	}
	return conn, err
}

// meansAnyEtcd reports whether the target is whatever etcd runs on this machine, and nothing names a cluster.
func (t *Target) meansAnyEtcd(k *facts) bool {
	isLocalEtcd := t.reason == byPlatform || t.reason == byDefaults || t.reason == byDefaultPort
	return isLocalEtcd && t.pin == 0 && !slices.ContainsFunc(choose(k).candidates, candidate.meansOneCluster)
}

// checkEtcdctlsVariables returns an error if etcdctl's variables may lead to another cluster than the config file.
func (f Finder) checkEtcdctlsVariables(ctx context.Context, given config.Given) error {
	inFile := f.filesCluster(ctx, given)
	if inFile == nil {
		return nil
	}
	switch named := f.etcdctlsCluster(ctx, inFile.tls); {
	case compare(named, *inFile) == same: // it doesn't matter which of the two etcdctl follows
	case named.err == nil:
		return twoClusters(false, named, *inFile)
	case named.isSilent: // etcdctl would wait for whatever starts there
		return console.Fail(console.ExitFailed, fmt.Errorf("etcdctl's variables may name another cluster than %s: %w", inFile.name, named.err),
			"unset ETCDCTL_ENDPOINTS and ETCDCTL_DISCOVERY_SRV, or add --endpoints")
	}
	return nil // etcdctl reports other errors, or has been told not to verify
}

// tlsFilesFor returns the target's TLS files, for a line that has its own endpoints.
func (t *Target) tlsFilesFor(ctx context.Context, line *cmdline.Etcdctl) (Connection, error) {
	if t.cluster != nil {
		return Connection{Files: t.cluster.conf.MemberFiles(), Guard: t.cluster.guard()}, nil
	}
	if s, ok := t.asker.(*socket); ok {
		if first, _, _ := strings.Cut(line.Given["endpoints"], ","); s.agent.isPlainAt(ctx, first) {
			return Connection{}, nil
		}
		// Unlike t.Members, this also works if the agent has found no cluster.
		if answer, err := s.agent.Client().Members(ctx, remote.Credentials{}, health.DepthStatus); err == nil && answer.TLSFiles != nil {
			return Connection{Files: *answer.TLSFiles, Guard: s.agent.guard()}, nil
		}
	}

	answer, err := t.Members(ctx, Question{Depth: health.DepthStatus})
	if err != nil {
		return Connection{}, err
	}
	return filesOf(answer), nil
}

// filesOf returns a connection with the TLS files that an answer was collected with, and no endpoint.
func filesOf(answer *Members) Connection {
	return Connection{Files: *cmp.Or(answer.TLSFiles, new(remote.TLSFiles)), Guard: answer.guard}
}

// isEtcdctlEndpoint reports whether ETCDCTL_ENDPOINTS is one of the agent's client URLs.
func (a *Agent) isEtcdctlEndpoint(ctx context.Context) bool {
	asked := *a.Registration // Ask also sets Forbidden, which would change the choice of the target
	if asked.ListenClientURLs == nil {
		asked.Ask(ctx)
	}
	return slices.Contains(asked.ListenClientURLs, a.finder.Getenv("ETCDCTL_ENDPOINTS"))
}

// isPlainAt reports whether an endpoint without a scheme leads to a listener of the agent without TLS. If etcdctl has
// TLS files, it takes such an endpoint for https.
func (a *Agent) isPlainAt(ctx context.Context, endpoint string) bool {
	plain := slices.DeleteFunc(slices.Clone(a.ListenClientURLs), func(u string) bool { return !strings.HasPrefix(u, "http://") })
	return endpoint != "" && !strings.Contains(endpoint, "://") && reachesListener(ctx, plain, []string{"http://" + endpoint})
}

// guard returns the protection for the TLS files that an agent names.
func (a *Agent) guard() *config.Guard {
	// UID is also 0 if the agent wasn't found in the process table. Its socket then shows its user.
	uid := uint32(a.UID)
	if info, err := os.Lstat(a.Control); err == nil && uid == 0 {
		uid = info.Sys().(*syscall.Stat_t).Uid
	}
	if uid == 0 || int(uid) == os.Geteuid() { // we trust root, and ourselves
		return nil
	}
	return &config.Guard{Author: uid}
}
