package lookup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/lookup/choose"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// explain prints what the operator may have expected in place of the attempt that is used.
func (f Finder) explain(ctx context.Context, k *facts, used *attempt, tried []*attempt) {
	f.noteEtcdctl(ctx, k, used)
	f.noteOtherAgents(k)
	if used.Place == choose.EtcdConfig && k.Config.Owner == choose.OfEtcdOrBroken {
		why := prose.OfError(k.refusal)
		if errors.Is(k.refusal, config.ErrMisspeltKey) { // unlike other hints, this one is also right for etcd
			why += "; " + console.Hint(k.refusal)
		}
		f.Notef("the file is read as etcd's, but a proxy would refuse it: %s", why)
	}
	if used.Level == choose.OnlyConfig && k.SourceVariable && !k.Command.Changes() { // before a change, the two are compared
		f.Notef("the cluster in ETCD_ variables is ignored, because --config-file names one")
	}
	if last := tried[len(tried)-1]; last.WithEtcdctlFiles && last.err != nil && used.err == nil {
		f.Notef("etcdctl's TLS files ignored: %v", last.err)
	}
	if used.Place == choose.PlatformFile || (used.IsLocalEtcd() && len(used.members) > 0) {
		f.noteOtherFiles(ctx, k, used, tried)
	}
}

// noteOtherAgents names the agents on this machine that aren't used.
func (f Finder) noteOtherAgents(k *facts) {
	if len(k.agents.others) == 0 {
		return
	}
	note := noteOf(skippedFailure(k.agents.others))
	if k.IsProxyBlocked && f.serviceFoundPortTaken() { // it says "if", because the service's settings may have changed since
		note += "; if a member has its port, get other settings from `etcdops proxy discover`"
	}
	f.Notef("%s", note)
}

// noteOf returns an error and its hint as one line.
func noteOf(err error) prose.Text { return prose.F("%s; %s", prose.OfError(err), console.Hint(err)) }

// noteOtherFiles names the files of this machine that aren't used.
func (f Finder) noteOtherFiles(ctx context.Context, k *facts, used *attempt, tried []*attempt) {
	var others []string
	for _, file := range k.Files {
		err := k.files[file.Path].Err
		if i := slices.IndexFunc(tried, func(a *attempt) bool { return a.File == file }); i >= 0 {
			err = tried[i].err
		}
		isClientsFile := k.files[file.Path].Platform == nil // unlike IsMember, this also works for an unreadable file
		switch {
		case file == used.File, isClientsFile && !namesOtherCluster(k, file, used): // there is nothing else to choose
		case errors.Is(err, fs.ErrPermission) && used.err != nil: // the command fails anyway
		case err != nil:
			f.Notef("%s", noteOf(err))
		case f.hasTakenPort(ctx, k, file, used):
			others = append(others, file.Path+", whose etcd is in another cluster and takes the same port")
		case !file.IsEmpty:
			others = append(others, file.Path)
		}
	}
	if len(others) > 0 {
		f.Notef("using %s; this machine also has %s; to choose, add --config-file FILE",
			cmp.Or(used.File.Path, "the cluster at the default URLs"), strings.Join(others, ", "))
	}
}

// namesOtherCluster reports whether a client's file has none of the URLs of the cluster that is used.
func namesOtherCluster(k *facts, client choose.File, used *attempt) bool {
	members := used.members
	if used.file != nil { // the cluster may not have been asked yet
		members = append(members, used.file.Member())
	}
	return client.Identifies && !k.files[client.Path].Names(members)
}

// hasTakenPort reports whether the member of another file runs in another cluster, at the port of the member
// whose file is used.
func (f Finder) hasTakenPort(ctx context.Context, k *facts, other choose.File, used *attempt) bool {
	file := k.files[other.Path]
	if !used.File.IsMember || !other.IsMember || !collide(ctx, used.file.ListenURLs(), file.ListenURLs()) {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()
	a := f.open(ctx, k, choose.Way{Place: choose.PlatformFile, File: other})
	return a.ask(ctx, remote.Credentials{}) == choose.Found && !used.file.Names(a.members)
}

// noteEtcdctl says why etcdctl's variables are ignored, if any are.
func (f Finder) noteEtcdctl(ctx context.Context, k *facts, used *attempt) {
	variables := config.EtcdctlVariables(f.Getenv)
	if used.Place == choose.DefaultClientURL || (k.EndpointsFlag && k.Command != choose.Discover) { // the TLS files may be used
		variables = slices.DeleteFunc(variables, func(name string) bool { return slices.Contains(config.EtcdctlFileVariables, name) })
	}
	asked := choose.Way{Place: choose.EtcdctlVariables}
	isRival := k.Command.Changes() && slices.Contains(choose.Rivals(k.Facts, used.Way), asked)

	why := "other settings name the cluster"
	switch {
	case len(variables) == 0, used.Way == asked, isRival: // none is ignored
		return
	case used.agent != nil && len(variables) == 1 && used.agent.isEtcdctlEndpoint(ctx): // the only one names this agent
		return
	case used.Place == choose.Proxy:
		why = "a proxy is running here"
	case k.DependsOnMachine() && !k.EtcdctlCluster:
		why = "ETCDCTL_ENDPOINTS isn't set"
	}
	f.Notef("%s ignored: %s", strings.Join(variables, ", "), why)
}

// withAlternative extends the hint for a cluster that is silent, if a proxy or an etcd on this machine answers. The
// command in it changes nothing, because that cluster may be another one. err may be nil.
func (t *Target) withAlternative(ctx context.Context, err error) error {
	failure, hasHint := errors.AsType[*console.Failure](err)
	if !hasHint || !errors.Is(err, errSilent) || t.facts == nil || t.hasAnswered {
		return err
	}

	// These facts have none of the command's settings, so its TLS files and its login go nowhere else.
	f, k := t.finder.Quiet().WithoutEtcdctl(), &facts{values: config.Values{}, all: config.Values{}}
	f.addMachine(ctx, k)
	f.addFiles(k)
	ways := k.Guesses()
	if k.Proxies == 1 && (t.agent == nil || !sameFile(t.agent.DataDir, k.agents.proxies[0].DataDir)) {
		ways = slices.Insert(ways, 0, choose.Way{Place: choose.Proxy})
	}
	ways = slices.DeleteFunc(ways, func(way choose.Way) bool {
		return slices.Contains(t.ways, way) || (t.file != nil && way.File.Path == t.file.Path)
	})

	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()
	found := make([]identity, len(ways))
	var wg sync.WaitGroup
	for i, way := range ways {
		wg.Go(func() { found[i] = f.identifyWay(ctx, k, way) })
	}
	wg.Wait()

	if i := slices.IndexFunc(found, func(who identity) bool { return who.id != 0 }); i >= 0 {
		failure.Hint += prose.F("; %s answers here: to ask it, run `etcdops members %s`", found[i].describe(), found[i].flagFor(true))
	}
	return err
}
