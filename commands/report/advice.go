package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// This file and its neighbours put the steps of a plan into words, with commands that work when pasted. They decide
// nothing, and send no requests. A new kind of step is a case in adviser.describe.

// caller is how the operator has reached the cluster. The printed commands reach it in the same way.
type caller struct {
	HasProxy bool     // the command has asked a proxy on this machine
	DataDir  string   // the data directory that selects that proxy, or ""
	User     string   // the name from --user; may be ""
	Environ  []string // NAME=value

	File     *platform.Etcd // see ask.Members
	Platform *platform.Platform
	Blocker  *ask.Blocker

	InFile         health.Rows // the member that etcd's settings file describes, if any
	WhyNoStart     prose.Text  // see ask.Members
	EtcdConfig     string
	ServerName     string
	NeedsEndpoints bool
	LacksEtcdctl   bool
}

// adviser describes the steps for one cluster.
type adviser struct {
	caller
	verdict  *health.Verdict
	report   *control.Members
	all      health.Rows
	ctl      plan.Etcdctl
	platform *platform.Platform
}

func newAdviser(verdict *health.Verdict, report *control.Members, c caller) *adviser {
	a := &adviser{caller: c, verdict: verdict, report: report, all: verdict.Members, platform: cmp.Or(c.Platform, anyPlatform)}
	a.ctl = plan.Etcdctl{Verdict: verdict, Files: report.TLSFiles, User: c.User, Environ: c.Environ, IsMissing: c.LacksEtcdctl}
	return a
}

// adviceOn puts a plan into words: the warnings, and then what to do, the first step last.
func (a *adviser) adviceOn(planned []plan.Step) []console.Advice {
	warnings, steps := []console.Advice{}, []console.Advice{}
	for _, step := range planned {
		advice := console.Advice{Step: a.describe(step), Warning: step.Warning}
		for _, instead := range step.IfLost {
			advice.IfLost = append(advice.IfLost, a.ifLost(step, instead)...)
		}
		if step.Warning {
			warnings = append(warnings, advice)
		} else {
			advice.Number = len(steps) + 1
			steps = slices.Insert(steps, 0, advice)
		}
	}
	return append(warnings, steps...)
}

// words are the text and the commands of a step.
type words struct {
	text     prose.Text
	commands []string
}

func say(text prose.Text, commands ...string) words { return words{text, commands} }

// describe returns a step with its words.
func (a *adviser) describe(s plan.Step) console.Step {
	var w words
	switch s.Cause {
	case plan.Limited:
		w = say("To see why and what to do, run this command as root.")
	case plan.NotReady:
		w = say("To see each step of the search for the cluster:", a.forProxy("discover"))
	case plan.OwnFailed:
		w = say(prose.F("On this machine, %s", a.report.OwnFailure.Hint))
	case plan.OwnTLSFails:
		w = say(a.report.OwnTLSFault)
	case plan.Moved:
		w = a.moved(s)
	case plan.Recovering:
		w = say("Keep all other members off, and wait until the recovery has ended. Then continue with step 5 of `etcdops help no-quorum`")
	case health.Stray:
		w = a.stray(s)
	case health.BesideEmpty:
		w = a.besideEmpty(s)
	case health.Split:
		w = a.split(s)
	case health.OnlyRemoved:
		w = a.onlyRemoved(s)
	case health.OtherCluster:
		w = a.replaced(s)
	case health.OtherHalf:
		w = say(prose.F("Don't start %s with the data of the other half. To bring a machine back, see `etcdops help split`", machines(s.Members)))
	case health.NoQuorum:
		w = a.noQuorum(s)
	case health.WritesFail:
		w = say(prose.F("If the members were started with a database but no log, such as a copied snapshot, restore that snapshot: see `etcdops help restore`. Otherwise, check the disk of %s, and read etcd's log there:", machines(s.Members)), a.platform.Log)
	case health.Full, health.AtQuota, health.NearlyFull:
		w = a.full(s)
	case health.Corrupt, health.DataDiffers:
		w = a.wrongData(s)
	case health.PeerExpires, health.Expires, health.PeerRefused, health.ItsCertificate, health.OurCertificate:
		w = a.certificates(s)
	case health.OurClock, health.WrongClock:
		w = a.clock(s)
	case health.LeftBehind, health.OtherPeerURL, health.LocalPeerURL, health.SameName, health.Learner, health.Unstarted, health.NotVoting:
		w = a.memberList(s)
	case health.CutOff, health.Unlinked:
		w = a.withTwoAddresses(a.links(s), s)
	case health.Unsettled, health.NoLeader, health.CallsFail:
		w = a.links(s)
	case health.Stopped, health.NoConnection, health.NoAddress, health.Hangs, health.Slow, health.Unusable, health.Snapshot, health.Defragmenting:
		w = a.absent(s)
	default: // only the codes are known
		w = say(prose.F("%s %s (%s).", string(s.Action), s.Members.Names("and"), string(s.Cause)))
	}

	w = a.withRestart(a.withLogNote(a.withPeerScheme(a.withWhyNoStart(w, s), s)), s)
	step := newStep(s.Action, s.Members, w.text, w.commands...)
	if s.Defrag != nil && s.Action != health.Examine {
		return confirmed(step)
	}
	return step
}

// confirmed gives programs the step's commands with --yes, because programs have no terminal to confirm on.
func confirmed(step console.Step) console.Step {
	step.Typed, step.Commands = step.Commands, nil
	for _, command := range step.Typed {
		step.Commands = append(step.Commands, command+" --yes")
	}
	return step
}

func (a *adviser) split(s plan.Step) words {
	if s.Action == health.AcceptCluster {
		return say("First choose the half whose data you keep: see `etcdops help split`. Only if you can lose the writes of this proxy's half, make the proxy follow the other half:", a.forProxy("accept-cluster", a.report.ClusterID.String()))
	}
	return say("Don't connect or restart the halves: members would be removed, and their writes lost. First choose the half whose data you keep: see `etcdops help split`")
}

// ifLost returns what to do instead of a step.
func (a *adviser) ifLost(step, instead plan.Step) []console.Step {
	if instead.Action == health.AcceptCluster {
		return []console.Step{a.describe(instead)}
	}
	if instead.Action == health.ChooseData {
		return []console.Step{newStep(instead.Action, instead.Members, a.takeOtherData(instead))}
	}
	if step.IfLost[0].Action == health.Recover {
		w := a.recovery(step, instead)
		return []console.Step{confirmed(newStep(instead.Action, instead.Members, w.text, w.commands...))}
	}
	if instead.Action == health.Rejoin {
		opening := "If only the data is gone or damaged, a start isn't enough. etcd"
		if instead.Members[0].OtherClusterID != 0 {
			opening = "If " + instead.Members.Names("or") + " was restored, or has lost its data, it"
		}
		return []console.Step{newStep(instead.Action, instead.Members,
			prose.F("%s must join again with member remove and member add --learner: see `etcdops help lost-data`", opening))}
	}

	m := instead.Members[0]
	condition, whom := "If "+m.Name+" is lost", "it"
	switch {
	case instead.Cause == health.NotVoting:
		condition = "If " + m.Name + " still doesn't vote"
	case m.Status == member.Unstarted && m.OtherClusterID != 0:
		condition, whom = "If that URL is wrong", "the new member"
	case a.platform.ManagesMembers() && m.OtherClusterID != 0:
		condition = "If " + m.Name + " was restored, or has lost its data"
	case a.platform.ManagesMembers() && instead.Cause == health.Stopped && len(step.Members) == 1:
		condition = "If " + m.Name + " or its data is lost"
	case m.IsOnlyAdded() && len(step.Members) == 1:
		condition, whom = "If that URL is wrong, or nobody is adding a member", "the entry"
	case m.IsOnlyAdded():
		condition, whom = "If "+strings.Join(m.PeerURLs, ",")+" is wrong", "that member"
	case a.verdict.With(health.SameName).Has(&m):
		condition = "If " + machine(m) + " is lost"
	}

	if instead.Action == health.Remove {
		var retry prose.Text
		if plan.MayCountAsConnected(&m) && !m.Answers() {
			retry = ` (if etcd says "unhealthy cluster", try again later)`
		}
		text := prose.F("%s, remove %s%s:", condition, whom, retry)
		if a.platform.ManagesMembers() && m.Status != member.Unstarted {
			text = prose.F("%s, remove it%s, and then add a node %s:", condition, retry, a.platform.Join)
		}
		return []console.Step{newStep(instead.Action, instead.Members, text, a.removeLost(&m))}
	}
	return []console.Step{newStep(instead.Action, instead.Members,
		prose.F("%s, promote a proxy with --replace %s: see `etcdops help replace`", condition, a.all.Argument(&m)))}
}

// machines names members with their addresses: "m2 (10.0.0.2) and m3 (10.0.0.3)".
func machines(members health.Rows) string {
	var names []string
	for _, m := range members {
		names = append(names, machine(m))
	}
	return english.WordSeries(names, "and")
}

func machine(m health.Row) string {
	switch host, _ := member.HostPort(m.PeerURLs, m.ClientURLs); {
	case host == "", strings.HasPrefix(m.Name, host):
		return m.Name
	case m.IsOnlyAdded(): // it has no name yet
		return host
	default:
		return m.Name + " (" + host + ")"
	}
}

// newStep returns an action on some members, with its words.
func newStep(action health.Action, members health.Rows, text prose.Text, commands ...string) console.Step {
	step := console.Step{Code: string(action), Text: text, Commands: commands}
	for _, m := range members {
		step.Members, step.MemberIDs = append(step.Members, m.Name), append(step.MemberIDs, m.ID.String())
	}
	return step
}
