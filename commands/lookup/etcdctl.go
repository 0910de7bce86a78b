package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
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
	"etcdops/discover/member"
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
	for name, text := range line.Given {
		isFile := text != "" && slices.Contains([]string{"cacert", "cert", "key"}, name)
		if isFile || (slices.Contains(choosingFlags, name) && slices.Contains(line.Flags, name)) {
			given.AddFlag(name, text)
		}
	}
	if err := f.DropEmpty(ctx, given); err != nil {
		return Connection{}, err
	}

	if !line.NamesCluster() {
		return f.chooseForEtcdctl(ctx, toRunEtcdctl, given, line)
	}

	if !given.HasFlag(discover.SourceFlags...) && given.HasFlag(config.FileFlag) {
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

func (f Finder) chooseForEtcdctl(ctx context.Context, purpose Purpose, given config.Given, line *cmdline.Etcdctl) (conn Connection, _ error) {
	k, err := f.readSettings(ctx, purpose, given)
	if err != nil {
		return conn, err
	}

	t, err := f.find(ctx, k, remote.Credentials{})
	t.hasTriedEtcdctl = true // etcdctl logs in by itself
	if err := t.checkRivals(ctx, k); err != nil {
		return conn, err
	}
	if err == nil {
		conn, err = f.connectionTo(ctx, t, line)
	}

	// etcdctl may get through with flags that we lack, such as --insecure-skip-tls-verify.
	meansAnyEtcd := t.reason >= byPlatform && t.pin == 0 && !slices.ContainsFunc(choose(k).candidates, candidate.namesCluster)
	if err != nil && meansAnyEtcd && purpose.changes() && given.HasFlag("cacert") {
		f.Notef("etcdctl uses its default endpoint, %s: %v", etcdctlsDefault, err)
		return Connection{Endpoint: etcdctlsDefault}, nil
	}
	return conn, err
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

// connectionTo returns what a line of etcdctl lacks to reach a target.
func (f Finder) connectionTo(ctx context.Context, used *Target, line *cmdline.Etcdctl) (Connection, error) {
	if used.cluster != nil && line.NamesCluster() {
		return Connection{Files: used.cluster.conf.MemberFiles(), Guard: used.cluster.guard()}, nil
	}
	if s, ok := used.asker.(*socket); ok && line.NamesCluster() { // the agent may have found no cluster
		if first, _, _ := strings.Cut(line.Given["endpoints"], ","); s.agent.isPlainAt(ctx, first) {
			return Connection{}, nil
		}
		if answer, err := s.agent.Client().Members(ctx, remote.Credentials{}, health.DepthStatus); err == nil && answer.TLSFiles != nil {
			return Connection{Files: *answer.TLSFiles, Guard: s.agent.guard()}, nil
		}
	}

	answer, err := used.Members(ctx, Question{Depth: health.DepthStatus})
	if err != nil {
		return Connection{}, err
	}
	conn := Connection{Guard: answer.guard}
	if answer.TLSFiles != nil {
		conn.Files = *answer.TLSFiles
	}
	if line.NamesCluster() {
		return conn, nil
	}

	if line.SavesSnapshot() && !answer.HasProxy {
		if answer, err = f.confirmForBackup(ctx, used, answer, line); err != nil {
			return conn, err
		}
	}
	if line.PrefersProxy() && !health.Judge(answer.Evidence).Has(health.Split) {
		if through, found := f.throughProxy(ctx, used, answer, line, conn); found {
			return through, nil
		}
	}
	conn.Endpoint, err = f.endpointOf(ctx, answer, line)
	return conn, err
}

// confirmForBackup asks again with etcdctl's login if auth has hidden a member list, and there are several endpoints.
// Only the lists show a stray member or a split, and nobody would notice that a backup has their old data.
// It returns the answer from which to choose the endpoint.
func (f Finder) confirmForBackup(ctx context.Context, used *Target, answer *Members, line *cmdline.Etcdctl) (*Members, error) {
	isOursHidden := answer.ListUnconfirmed && len(answer.Evidence.Members) > 1
	isOtherHidden := slices.ContainsFunc(answer.Foreign, func(other member.Foreign) bool { return other.NeedsUser })
	if !isOursHidden && !isOtherHidden {
		return answer, nil
	}

	name, password, _ := strings.Cut(line.Given["user"], ":")
	login := remote.Credentials{Name: name, Password: cmp.Or(line.Given["password"], password)}
	if login.Password == "" { // etcdctl will ask for it
		f.Notef("not checked without a login: whether the member runs alone, with old data; to check that, set ETCDCTL_PASSWORD")
		return answer, nil
	}

	asUser, err := used.asker.Members(ctx, Question{Depth: health.DepthStatus, login: login})
	if err != nil { // etcdctl reports why the login fails
		return answer, nil
	}

	// Logins take time, so the members may answer in another order now. Only the first choice counts.
	isFirstChoice := func(m health.Row) bool { return m.OtherClusterID == answer.ClusterID }
	switch {
	case slices.ContainsFunc(asUser.Evidence.Members, isFirstChoice): // it answers in the place of another cluster's member
		var larger, stray identity
		larger.add(asUser)
		stray.add(answer)
		stray.name = "the stray member " + answer.Evidence.Members.Answering().Names("and")
		return nil, twoClusters(false, larger, stray)
	case asUser.ClusterID == answer.ClusterID && len(asUser.Halves) > 0: // this list is the larger half's
		return asUser, nil
	}
	return answer, nil // the full list may have members that the operator hasn't named
}

// endpointOf returns the URL of one member. It prefers voters that serve, and among them the member in the config file,
// or else this machine's. Commands such as defrag only act on the endpoint, so a note names the member unless it is
// this machine's. A long-running command also gets the other voters that serve, unless they may have different data,
// or the command prefers this machine's member.
func (f Finder) endpointOf(ctx context.Context, answer *Members, line *cmdline.Etcdctl) (string, error) {
	all, here := answer.Evidence.Members, membersHere(ctx, answer)
	inFile := all.Where(func(m *health.Row) bool { return m.ID != 0 && m.ID == answer.fileID })
	all = slices.Concat(inFile, here, all).Answering()
	all = slices.Concat(all.Voters().Serving().Where(func(m *health.Row) bool { return m.Used }), all.Voters(), all)
	if len(all) == 0 {
		return "", console.Fail(console.ExitNoCluster, errors.New("no member answers at its client URL"), "see why with: `etcdops members`")
	}

	urls := withOtherVoters(all[0].AnsweredAt, all)
	switch m := &all[0]; {
	case line.PrefersOwnMember() && len(here) == 1 && here.Voters().Serving().Has(m): // this machine's member needs no note
	case line.NeedsAllVoters() && len(urls) > 1 && !health.Judge(answer.Evidence).Has(health.Split):
		return strings.Join(urls, ","), nil
	case len(here) == 1 && here.Has(m): // as above: the operator expects this member
	case len(here) == 1 && !inFile.Has(m):
		f.Notef("the member on this machine can't serve, so the endpoint is %s (%s)", m.Name, m.AnsweredAt)
	default:
		f.Notef("the endpoint is %s (%s); to use another member, add --endpoints", m.Name, m.AnsweredAt)
	}
	return all[0].AnsweredAt, nil
}

// withOtherVoters returns first, and the URLs of the voters that serve with the same scheme: etcdctl decides by its
// first endpoint whether all of them use TLS.
func withOtherVoters(first string, members health.Rows) []string {
	urls := []string{first}
	scheme, _, _ := strings.Cut(first, ":")
	for _, m := range members.Voters().Serving() {
		if strings.HasPrefix(m.AnsweredAt, scheme+":") && !slices.Contains(urls, m.AnsweredAt) {
			urls = append(urls, m.AnsweredAt)
		}
	}
	return urls
}

// membersHere returns the member that the agent or a platform runs, or else all with an address of this machine.
func membersHere(ctx context.Context, answer *Members) health.Rows {
	all := answer.Evidence.Members
	here := all.Where(func(m *health.Row) bool {
		if m.ID == 0 {
			return false
		}
		return (answer.isFileHere && m.ID == answer.fileID) || (answer.Own != nil && m.ID == answer.Own.ID)
	})
	if len(here) > 0 {
		return here
	}

	return all.Where(func(m *health.Row) bool {
		urls := slices.DeleteFunc(slices.Clone(m.PeerURLs), member.IsDefaultURL)
		if slices.Contains(m.ClientURLs, m.AnsweredAt) {
			urls = append(urls, m.AnsweredAt)
		}
		return IsHere(ctx, urls)
	})
}

// IsHere reports whether one of the URLs has an address of this machine.
func IsHere(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(raw string) bool {
		u, err := url.Parse(raw)
		return err == nil && reachesListener(ctx, []string{"http://0.0.0.0:" + u.Port()}, []string{raw})
	})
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
	uid := uint32(a.UID)
	if info, err := os.Lstat(a.Control); err == nil && uid == 0 {
		uid = info.Sys().(*syscall.Stat_t).Uid
	}
	if uid == 0 || int(uid) == os.Geteuid() {
		return nil
	}
	return &config.Guard{Author: uid}
}
