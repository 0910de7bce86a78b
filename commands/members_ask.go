package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"etcdops/commands/advice"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/look"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
)

// members asks the proxy. If none is running in the named data directory, it asks the saved members.
func (t *target) members(ctx context.Context, user promote.User) (*control.Members, error) {
	if t.proxy == nil || t.isLimited() {
		return t.membersBySources(ctx, user)
	}
	report, err := t.membersByControl(ctx, user)
	if err == nil {
		report.Through = describeProxy(ctx, t.proxy)
		return report, nil
	}
	if err := t.useSavedList(ctx, err); err != nil {
		return nil, err
	}
	return t.membersBySources(ctx, user)
}

// useSavedList replaces a proxy that isn't running with the member list in its data directory. If there is
// none, or the request to the proxy has failed for another reason, it returns the command's error.
func (t *target) useSavedList(ctx context.Context, failure error) error {
	if t.dataDir == "" || !noProxyThere(failure) {
		return t.env.controlFailure(ctx, t.dataDir, failure)
	}
	if _, err := os.Stat(filepath.Join(t.dataDir, datadir.ProxyFolder, datadir.ClusterFile)); errors.Is(err, os.ErrNotExist) && !t.conf.Sources.NamesCluster() {
		return t.env.noProxyFailure(ctx, t.dataDir, "use the proxy's --data-dir, or name the cluster with --initial-cluster or --endpoints; or "+startAgain)
	}
	t.env.notef("no proxy answers in %s; using the saved member list there", t.dataDir)
	t.proxy, t.conf.Sources.PreferFile = nil, true
	return nil
}

func (t *target) membersByControl(ctx context.Context, user promote.User) (*control.Members, error) {
	report, err := t.proxy.Client().Members(ctx, user)
	if errors.Is(err, os.ErrPermission) {
		return nil, console.Fail(console.ExitFailed, err, asRoot+", or add --endpoints URL")
	}
	if err != nil {
		return nil, err
	}
	if report.ClusterID == 0 {
		return nil, console.Fail(console.ExitNoCluster, fmt.Errorf("%s has found no cluster yet: %s", report.Via, report.RefreshError),
			"see why with: etcdops proxy discover"+forDataDir(t.dataDir))
	}
	return report, nil
}

// summarize adds the verdict, and commands that reach the cluster as this one has.
func (t *target) summarize(answers *control.Members, user promote.User) *look.Members {
	caller := advice.Caller{User: user.Name, Environ: t.env.Environ}
	if t.proxy != nil {
		caller.HasProxy, caller.DataDir = true, t.dataDir
	}
	return look.NewMembers(answers, caller)
}

// resolve finds the cluster without a proxy's help.
func (t *target) resolve(ctx context.Context, user promote.User) (*discover.Resolution, *discover.Inspector, error) {
	sources, err := t.sources()
	if err != nil {
		return nil, nil, err
	}
	if user.Name != "" {
		sources.Inspector.Username, sources.Inspector.Password = user.Name, user.Password
	}
	r, err := discover.Resolve(ctx, sources)
	switch {
	case err == nil:
	case t.isLimited():
		err = t.limitedFailure(ctx, err)
	case sources.NamesCluster():
		err = console.Fail(console.ExitNoCluster, err, "to see each step, run etcdops proxy discover with the same settings")
	default:
		err = console.Fail(console.ExitNoCluster, err, t.noClusterHint("start a proxy, or name the cluster with --initial-cluster, --endpoints or --config-file"))
	}
	return r, &sources.Inspector, err
}

func (t *target) membersBySources(ctx context.Context, user promote.User) (*control.Members, error) {
	r, inspector, err := t.resolve(ctx, user)
	if err != nil {
		return nil, err
	}
	inspect := inspector.InspectWithFallbacks
	if t.isLimited() {
		inspect = inspector.InspectThroughProxy
	}
	report := &control.Members{
		Via: r.UsedSource(), Through: t.describe(ctx, r.UsedSource()), ClusterID: r.ClusterID, ListAt: time.Now(),
		Members: inspect(ctx, r.Members, r.Fallbacks),
	}
	if !t.isLimited() {
		report.TLSFiles = &inspector.Files
	}
	if discover.Health(report.Members).Limit == "" {
		cmp.Or(t.links, new(discover.Links)).Mark(ctx, inspector, report.Members)
	}
	return report, nil
}

// measure lets the proxy measure, because only it has the TLS files. Without one, it asks the members itself.
func (t *target) measure(ctx context.Context, user promote.User, d time.Duration) (*discover.Measurement, error) {
	if t.proxy == nil || t.isLimited() {
		return t.measureBySources(ctx, user, d)
	}
	m, err := t.proxy.Client().Measure(ctx, user, d)
	refused, isRefused := errors.AsType[*control.RefusedError](err)
	switch {
	case err == nil && len(m.Members) == 0:
		return nil, console.Fail(console.ExitNoCluster, errors.New("the proxy has found no cluster yet"), "see why with: etcdops proxy discover"+forDataDir(t.dataDir))
	case err == nil:
		return m, nil
	case isRefused && refused.Reason == control.ErrExiting.Error():
		err = control.ErrExiting
	case isRefused:
		return nil, console.Fail(console.ExitFailed, fmt.Errorf("get the member list: %w", err), "check --user and --password-file, or leave them out")
	}
	if err := t.useSavedList(ctx, err); err != nil {
		return nil, err
	}
	return t.measureBySources(ctx, user, d)
}

func (t *target) measureBySources(ctx context.Context, user promote.User, d time.Duration) (*discover.Measurement, error) {
	r, inspector, err := t.resolve(ctx, user)
	if err != nil {
		return nil, err
	}
	list := member.List{ClusterID: r.ClusterID, Members: r.Members, Fallbacks: r.Fallbacks}
	if t.isLimited() {
		if !slices.ContainsFunc(r.Members, func(m member.Member) bool { return m.ID != 0 }) {
			return nil, console.Fail(console.ExitFailed, errors.New("the member list needs a login"), "add --user NAME, or "+asRoot)
		}
		list.Fallbacks = nil // they are the proxy's own URLs
	}
	m, err := inspector.Measure(ctx, list, d)
	return &m, err
}
