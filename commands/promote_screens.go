package commands

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/promote/preflight"
)

// showPromotionPlan shows what a promotion will do.
func (t *changeTerminal) showPromotionPlan(preview *preflight.Preview) {
	plan, now := preview.Plan, preview.Members
	members := func(n int) string { return english.Plural(n, "member", "") + "; " + survives(n) }
	var rows [][2]string
	switch old := plan.Old; old {
	case nil:
		t.sayf("%s joins cluster %s, which grows from %d to %d members.\n", plan.Name, plan.ClusterID, now, now+1)
		rows = [][2]string{{"quorum", quorum(now + 1)}}
		if now > 1 && member.Quorum(now+1) > member.Quorum(now) {
			rows[0][1] += ", as before"
		}
	default:
		t.sayf("%s replaces %s, which is %s, in cluster %s.\n", plan.Name, old.Name, old.Status, plan.ClusterID)
		rows = [][2]string{{"first", old.Name + " is removed: " + members(now-1)}, {"then", plan.Name + " joins: " + members(now)}}
		if !old.IsLost() {
			rows = [][2]string{{"first", plan.Name + " joins: " + members(now+1)}, {"then", old.Name + " is removed, and its etcd stops: " + members(now)}}
		}
	}
	machine := [][2]string{{"peer URL", strings.Join(plan.PeerURLs, ",")}}
	if !plan.AddOnly {
		machine = append(machine, clientURLRow(preview), etcdRow(plan.Binary))
		boot := "no systemd service: make sure that something starts this proxy"
		if preview.Unit != "" {
			boot = "started by " + preview.Unit + ", like the proxy"
		}
		rows = append(rows, [2]string{"after boot", boot})
	}
	t.showRows(slices.Concat(machine, rows, settingsRows(preview)))
}

func settingsRows(preview *preflight.Preview) (rows [][2]string) {
	if plan := preview.Plan; len(plan.Inherited) > 0 {
		rows = append(rows, [2]string{"takes over", strings.Join(asFlags(plan.Inherited), " ") + " from the other members"})
	}
	if len(preview.MustBeEqual) > 0 {
		rows = append(rows, [2]string{"check", "these must be equal on all members, but can't be read there: " + strings.Join(preview.MustBeEqual, " ")})
	}
	for _, note := range preview.Notes {
		rows = append(rows, [2]string{"note", note})
	}
	return rows
}

func etcdRow(b etcd.Binary) [2]string {
	return [2]string{"etcd", b.Version + "  " + strings.Join(append([]string{b.Path}, b.Args...), " ")}
}

// asFlags returns settings as flags, sorted by name.
func asFlags(settings map[string]string) (flags []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		flags = append(flags, "--"+name+"="+settings[name])
	}
	return flags
}

func (t *changeTerminal) finishPromotion(state *control.State) error {
	done := t.env.Err.Good.Sprint("✓")
	switch {
	case state.Phase.IsMember():
		failed := "no request"
		if state.Failed > 0 {
			failed = english.Plural(state.Failed, "request", "")
		}
		t.sayf("%s %s is a member (%v, %s failed)", done, state.Plan.Name, state.Took.Round(10*time.Millisecond), failed)
		return t.document("member", state)
	case state.Phase != promote.PhaseProxy:
		return t.restarted()
	case t.opts.Request.AddOnly:
		t.sayf("%s %s was added as a learner (%s). Now:", done, t.opts.Request.Name, state.MemberID)
		t.sayf("  1. Stop this proxy, disable its service, and delete %s.", filepath.Join(variableMap(state.Variables)["ETCD_DATA_DIR"], "proxy"))
		t.sayf("  2. Start etcd with these variables.")
		t.sayf("  3. When etcd has caught up, make it a voter:")
		t.sayf("    etcdctl --endpoints %s member promote %s", console.Quote(t.endpoint), state.MemberID)
		t.sayf("To undo this instead:")
		t.sayf("    etcdctl --endpoints %s member remove %s", console.Quote(t.endpoint), state.MemberID)
		state.Plan = t.plan // the agent keeps none for --stage env
		return t.document("added", state)
	}
	t.sayf("%s promotion undone: this machine is still a proxy", done)
	return t.undone("undone", state)
}
