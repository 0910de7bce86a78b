package lookup

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/discover/remote"
)

// explain prints what the operator may have expected in place of the attempt that is used.
func (f Finder) explain(ctx context.Context, k *facts, used *attempt, tried []*attempt) {
	f.note(used.candidate)
	switch last := tried[len(tried)-1]; {
	case last.reason == byEtcdctlFiles && last.err != nil:
		f.Notef("etcdctl's TLS files ignored: %v", last.err)
	case used.reason == byLocalProxy:
		f.Notef("nothing answers at ETCD_ENDPOINTS (%v); asking %s instead", tried[0].cluster.searched.err, f.agentOf(used.candidate).Describe(ctx))
	case last.reason == byLocalProxy && last.agent != nil: // there is a proxy, but bestOf has rejected it
		proxy := f.agentOf(last.candidate)
		f.Notef("%s may serve another cluster than ETCD_ENDPOINTS; to use it, unset that variable", proxy.Describe(ctx))
	case k.purpose.changes() && len(rivalsOf(k, used)) > 0: // checkRivals names the other clusters
	case used.reason == byPlatform, used.reason == byDefaults && len(used.members) > 0:
		f.noteOtherFiles(ctx, k, used, tried)
	}
}

func (f Finder) note(used candidate) {
	if used.note != "" {
		f.Notef("%s", used.note)
	}
}

// noteOtherFiles names the files of this machine that aren't used.
func (f Finder) noteOtherFiles(ctx context.Context, k *facts, used *attempt, tried []*attempt) {
	var others []string
	for _, file := range k.files {
		err := file.Err
		if i := slices.IndexFunc(tried, func(a *attempt) bool { return a.file == file }); i >= 0 {
			err = tried[i].err
		}
		isClientsFile := file.Platform == nil // each member's file here has one; unlike isMember, this also works for an unreadable file
		namesNoOtherCluster := !file.NamesCluster() || file.Names(used.members)
		switch {
		case file == used.file, isClientsFile && namesNoOtherCluster: // there is nothing else to choose
		case errors.Is(err, fs.ErrPermission) && used.err != nil: // the command fails anyway
		case err != nil:
			f.Notef("%s", noteOf(err))
		case f.hasTakenPort(ctx, k, file, used):
			others = append(others, file.Path+", whose etcd is in another cluster and takes the same port")
		case !file.IsEmpty():
			others = append(others, file.Path)
		}
	}

	name := "the cluster at the default URLs"
	if used.file != nil {
		name = used.file.Path
	}
	if len(others) > 0 {
		f.Notef("using %s; this machine also has %s; to choose, add --config-file FILE", name, strings.Join(others, ", "))
	} else if slices.ContainsFunc(tried, func(a *attempt) bool { return a != used && a.outcome == found }) {
		f.Notef("using %s; another cluster answers at the default URLs; to use that one, add --endpoints", name)
	}
}

// hasTakenPort reports whether the member of another file runs in another cluster, at the port of the member
// whose file is used.
func (f Finder) hasTakenPort(ctx context.Context, k *facts, other *etcdFile, used *attempt) bool {
	areBothMembers := used.file != nil && used.file.isMember && other.isMember
	if !areBothMembers || other.Names(used.members) || !collide(ctx, used.file.ListenURLs(), other.ListenURLs()) {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, remote.StepTimeout)
	defer cancel()
	a := f.open(ctx, k, candidate{reason: byPlatform, file: other}, nil)
	a.ask(ctx, ToShow, remote.Credentials{})
	return a.judge() == found
}

// noteEtcdctl says why etcdctl's variables are ignored, if any are.
func (f Finder) noteEtcdctl(ctx context.Context, k *facts, c choice, used *attempt) {
	variables := slices.Clone(k.etcdctlVariables)
	mayUseFiles := used.reason == byDefaultPort || slices.ContainsFunc(c.candidates, func(c candidate) bool { return c.reason == byEtcdctlFiles })
	if mayUseFiles {
		variables = slices.DeleteFunc(variables, func(name string) bool { return slices.Contains(config.EtcdctlFileVariables, name) })
	}
	isRival := k.purpose.changes() && k.etcdctlHasCluster && !k.isDecided() // then checkRivals compares the clusters
	if len(variables) == 0 || isRival {
		return
	}

	why := "ETCDCTL_ENDPOINTS isn't set" // otherwise, byEtcdctl would have come before the remaining reasons
	switch first := c.candidates[0]; {
	case first.reason == byEtcdctl: // they are used
		return
	case first.agent != nil && len(variables) == 1 && f.agentOf(first).isEtcdctlEndpoint(ctx): // the only one names this agent
		return
	case first.reason == byOnlyAgent:
		why = "a proxy is running here"
	case first.reason < byOnlyAgent: // a flag, an ETCD_ variable, a config file or the demo
		why = "other settings name the cluster"
	}
	f.Notef("%s ignored: %s", strings.Join(variables, ", "), why)
}
