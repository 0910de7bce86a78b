package agent

import (
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/clock"
	"etcdops/discover/prose"
	"etcdops/proxy/admin"
)

// greetingWait is how long a proxy may take to become ready before its start is announced anyway: to the service manager,
// or on a terminal, where the log is held back meanwhile.
const greetingWait = time.Second

// showLog ends the buffering of the log. On a terminal, it does so after the proxy's greeting.
func (a *agent) showLog() {
	if a.out.IsForPerson() && a.server.Load() != nil {
		a.tasks.Go(a.greet)
	} else {
		a.log.succeed(a.Stderr)
	}
}

// greet tells a person at a terminal whether the proxy is ready, and then shows the log. If the proxy
// isn't ready at once, greet also says when it is.
func (a *agent) greet() {
	st := a.awaitStatus(greetingWait, isReady)
	if a.ctx.Err() == nil {
		a.say(a.Stderr, a.greeting(st)+"\nCtrl-C stops the proxy. Its log follows.\n")
	}
	a.log.succeed(a.Stderr)
	for !isReady(st) && clock.Sleep(a.ctx, greetingWait/10) == nil {
		if st = a.members.Status(); isReady(st) && !st.NoProxy {
			a.say(a.log, "\n"+a.greeting(st)+"\n")
		}
	}
}

// statusInterval is the time between two checks in awaitStatus.
const statusInterval = 5 * time.Millisecond

// awaitStatus returns the proxy's status when it is as wanted, after the time limit, or when the agent stops.
func (a *agent) awaitStatus(limit time.Duration, wanted func(admin.Status) bool) admin.Status {
	for began := time.Now(); ; {
		if st := a.members.Status(); wanted(st) || time.Since(began) > limit || clock.Sleep(a.ctx, statusInterval) != nil {
			return st
		}
	}
}

func isReady(st admin.Status) bool { return len(st.NotReady) == 0 }

func (a *agent) greeting(st admin.Status) console.Text {
	where, proxy := english.WordSeries(a.promoter.ClientURLs, "and"), "The proxy"
	if a.conf.ReadOnly {
		proxy = "The read-only proxy"
	}
	if st.ListAt == nil {
		return a.Err.Warn.Sprintf("%s listens at %s, and is still looking for the cluster.", proxy, where)
	}
	cluster := console.Textf("It follows cluster %s (%s), found %s.",
		st.ClusterID, english.Plural(len(a.follower.Last().Members), "member", ""), a.howFound())
	if !isReady(st) {
		return a.Err.Warn.Sprintf("%s listens at %s, but isn't ready: %s.", proxy, where, prose.Join(st.NotReady, "; ")) + "\n" + cluster
	}
	return a.Err.Good.Sprintf("%s is ready at %s.", proxy, where) + "\n" + cluster
}

// howFound completes the sentence "The cluster was found …".
func (a *agent) howFound() string {
	switch source := a.follower.Source(); source {
	case "":
		return "through the member on this machine"
	case discover.SourceClusterFile:
		return "through the cluster file in " + a.conf.DataDir
	case discover.SourceDefault:
		return "at etcd's default peer URLs on this machine"
	default:
		if source == discover.SourceEndpoints {
			return "through " + a.conf.WhereName(source)
		}
		return "through --" + source
	}
}

// greetAsMember tells a person at a terminal that etcd runs instead of a proxy.
func (a *agent) greetAsMember() {
	state := a.promoter.State()
	if !a.out.IsForPerson() || !state.Phase.IsMember() {
		return
	}
	a.say(a.log, console.Textf("This machine is member %s of cluster %s. Its etcd is starting, and will serve at %s.\nCtrl-C stops the member. Its log follows.\n",
		state.Plan.Name, state.Plan.ClusterID, english.WordSeries(a.promoter.ClientURLs, "and")))
}

func (a *agent) say(w io.Writer, text console.Text) {
	fmt.Fprintln(w, console.Wrap(text, a.StderrWidth))
}
