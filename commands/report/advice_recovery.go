package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// withoutSurvivors says from which member to recover if those of a step are lost.
func (a *adviser) withoutSurvivors(step, instead plan.Step) []console.Step {
	opening := "If " + english.PluralWord(len(step.Members), "it is", "they are") + " lost"
	switch {
	case len(step.Members.Where(isUnstarted)) == len(step.Members):
		opening = "If that URL is wrong"
	case slices.Concat(instead.Members, instead.Others).Has(&step.Members[0]):
		opening = "If the log names members that aren't listed here, start them. If they are lost"
	case step.Action != health.Start:
		opening = "If " + step.Members.Names("and") + " can't be brought back"
	}
	silent := instead.Others.Without(instead.Others.Answering()...)
	switch {
	case len(instead.Members) > 0:
		return a.recovery(opening+", "+newest(instead.Members[0], instead.Others), instead.Members[0], instead.Others)
	case instead.Cause == health.DataDiffers:
		opening += ", the survivors' data differs. Choose the one that you trust, and"
	case len(silent) > 0:
		opening += ", the newest data is unknown while " + silent.Names("and") + " can't be asked:"
	default:
		opening += ","
	}
	return []console.Step{newStep(health.Recover, nil, prose.F("%s see `etcdops help no-quorum`", opening))}
}

// newest says why a survivor is the one to recover from. The others are sorted, the newest first.
func newest(best health.Row, others health.Rows) string {
	if len(others) == 0 {
		return best.Name + " has the newest data that is left"
	}
	survivors, unit := append(health.Rows{best}, others...), "revision"
	if plan.ByEntries(survivors) {
		unit = "entry"
	}
	equal := others.Where(func(m *health.Row) bool { return plan.Lead(survivors, &best, m) == 0 })
	if len(equal) == len(others) {
		return fmt.Sprintf("%s has the newest data (the same as %s)", best.Name, equal.Names("and"))
	}
	next := others[len(equal)]
	return fmt.Sprintf("%s has the newest data (%s more than %s)", best.Name, console.Counted(plan.Lead(survivors, &best, &next), unit), next.Name)
}

// managedRecovery is like recovery, where a platform manages the members.
func (a *adviser) managedRecovery(opening string, from health.Row) []console.Step {
	return []console.Step{
		newStep(health.Recover, health.Rows{from}, prose.F("%s. Writes that %s lacks are lost. Keep all other members and their API servers off. On %s, %s.",
			opening, from.Name, from.Name, a.platform.Recover)),
		newStep(health.Grow, nil, prose.F("Then restart the control plane and the kubelets, and add each other node again, %s.", a.platform.Join)),
	}
}

// recovery returns the steps that make a survivor a cluster of one. opening is the beginning of their first
// sentence, such as "If they are lost, m3 has the newest data that is left". others are the other survivors.
func (a *adviser) recovery(opening string, from health.Row, others health.Rows) []console.Step {
	survivor, own := health.Rows{from}, a.report.Own
	switch {
	case a.platform.ManagesMembers():
		return a.managedRecovery(opening, from)
	case own == nil || own.ID != from.ID:
		return []console.Step{newStep(health.Recover, survivor, prose.F(
			"%s. If %s was promoted, `etcdops proxy members` there prints the commands. Otherwise, see `etcdops help no-quorum`", opening, from.Name))}
	case own.Process == nil || own.Version == "":
		return []console.Step{newStep(health.Recover, survivor, prose.F("%s: see `etcdops help no-quorum`", opening))}
	}
	rest := a.all.Without(from).Without(a.verdict.With(health.Unstarted)...)
	others = rest.Where(func(m *health.Row) bool { return others.Has(m) || m.Answers() }) // also learners
	block := newForcing(own, a.Environ)

	stop, paste := "any kube-apiserver", "paste this"
	if len(others) > 0 {
		stop += " and etcd on " + others.Names("and")
	}
	if block.needsRoot {
		paste += " as root"
	}
	first := "Stop " + stop
	if lost := rest.Without(others...); len(lost) > 0 {
		first = "Keep " + lost.Names("and") + " off, stop " + stop
	}
	text := prose.F("%s. Writes that %s lacks are lost. %s, and %s:", opening, from.Name, first, paste)
	steps := []console.Step{newStep(health.Recover, survivor, text, block.command())}
	if own.Process.Unit == "" && own.Start == nil {
		steps = append(steps, newStep(health.Start, survivor, "Start etcdops again, with the same command as before."))
	}
	if len(others) > 0 {
		steps = append(steps, newStep(health.DiscardData, others, prose.F("On %s, move the data aside, and start a proxy.", others.Names("and"))))
	}
	return append(steps, newStep(health.Grow, nil, "Then restart the clients, and promote proxies: see `etcdops help no-quorum`"))
}

// agentLog is the file in the data directory to which an agent without a service logs after a recovery.
const agentLog = "etcdops.log"

// forcing builds the shell command that makes this machine's member a cluster of one.
type forcing struct {
	*health.Own
	needsRoot bool
	asUser    []string // runs a program as the agent's user; nil if the shell's user is that one
	unset     []string // removes the operator's variables, which would change etcd's settings; may be nil
	dataDir   string   // etcd's name for the current folder
}

func newForcing(own *health.Own, environ []string) *forcing {
	p := own.Process
	f := &forcing{Own: own, needsRoot: p.Unit != "" || !p.IsCallers, dataDir: "."}
	switch id := strconv.Itoa(p.UID); {
	case !f.needsRoot || p.UID == 0:
	case p.User != "":
		f.asUser = []string{"runuser", "-u", p.User, "--"}
	default:
		f.asUser = []string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups"}
		f.dataDir = "/proc/self/cwd" // etcd makes "." absolute, and only root may pass through /var/lib/private
	}
	for _, entry := range environ {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "ETCD_") && name != "ETCD_UNSUPPORTED_ARCH" {
			f.unset = append(f.unset, "-u", name)
		}
	}
	if f.unset != nil {
		f.unset = append([]string{"env"}, f.unset...)
	}
	return f
}

// command returns one command, in which each part only runs if all before it have succeeded. The member keeps
// running if the program has another version, or if the backup exists because the command was pasted before.
// Only the agent's user touches its files and runs its programs.
func (f *forcing) command() string {
	parts := []string{console.Quote("cd", f.DataDir)}
	if run := slices.Concat(f.asUser, f.unset); run != nil {
		parts = append(parts, "run() { "+console.Quote(run...)+` "$@"; }`)
	}
	parts = append(parts,
		f.run(f.Etcd...)+" --version | "+console.Quote("grep", "-F", "Version: "+etcd.Minor(f.Version)+"."),
		f.run("mkdir", f.Backup))

	// Without a service, only the lock shows that the agent has stopped, and that nothing has restarted it.
	var locked []string
	if unit := f.Process.Unit; unit != "" {
		parts = append(parts, console.Quote("systemctl", "stop", shortUnit(unit)))
	} else {
		parts = append(parts, fmt.Sprint("kill ", f.PID))
		locked = []string{"flock", "-w", "120", datadir.StateFolder + "/lock"}
	}
	backUp := slices.Concat(locked, []string{"cp", "-aL", etcd.MemberFolder})
	if f.WALDir != "" {
		backUp = append(backUp, f.WALDir)
	}
	parts = append(parts, f.run(append(backUp, f.Backup)...), f.force(locked))

	switch {
	case f.Process.Unit != "":
		parts = append(parts, console.Quote("systemctl", "start", shortUnit(f.Process.Unit)))
	case f.Start != nil:
		parts = append(parts, f.run(append([]string{"setsid", "-w", "sh", "-c", `"$@" >>` + agentLog + " 2>&1 &", "-"}, f.Start...)...))
	}
	return "(" + strings.Join(parts, " && ") + " && echo done)"
}

// force returns the part that runs etcd until it is ready, and shows its warnings. The first line in the pipe is etcd's
// process ID. etcd opens no port, so it needs no certificates, and no client or member can reach it.
func (f *forcing) force(locked []string) string {
	words := slices.Concat(locked, []string{"sh", "-c", `echo $$; exec "$@" 2>&1`, "-"}, f.Etcd, []string{
		"--force-new-cluster", "--data-dir", f.dataDir, "--name", f.Name, "--advertise-client-urls", strings.Join(f.ClientURLs, ","),
		"--listen-client-urls", "unix://c:0", "--listen-peer-urls", "unix://p:0",
	})
	if f.WALDir != "" {
		words = append(words, "--wal-dir", f.WALDir)
	}
	// etcd's exit code says nothing, because it ends by the signal. With pipefail, it would count.
	return "(" + f.run(words...) + ` || true) | (read p; ! sed '/ready to serve/Q1;/"info"/d' && kill $p && cat >/dev/null)`
}

// run returns a command that runs as the agent's user, and without the operator's settings for etcd.
func (f *forcing) run(words ...string) string {
	if f.asUser != nil || f.unset != nil {
		words = append([]string{"run"}, words...)
	}
	return console.Quote(words...)
}

// shortUnit returns the name of a service as people type it. With another dot, systemctl could take it for a
// different kind of unit.
func shortUnit(unit string) string {
	if name := strings.TrimSuffix(unit, ".service"); !strings.Contains(name, ".") {
		return name
	}
	return unit
}
