package defrag

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

func (r *run) sayf(format string, args ...any) {
	r.progress.End()
	r.env.Sayf(format, args...)
}

func (r *run) showPlan() {
	r.sayf("%s", r.describeSteps())
	r.sayf("Cluster %s, through %s.\n", r.cluster.id, r.cluster.through)
	for _, m := range r.result.Members {
		r.showMember(&m)
	}
	if crowded := r.cluster.With(health.NearlyFull); r.isIdle() && len(crowded) > 0 {
		r.sayf("\nThe database of %s is nearly full; run `etcdops du` to see why. %s", crowded.Names("and"), r.howToMakeRoom())
	}
	if len(r.pending()) == 0 {
		return
	}
	r.sayf("\nWhile a member is defragmented, it serves no clients, and needs disk space for a copy of its data.")
	if old := r.pending().Where(plan.CrashesWithoutSpace); len(old) > 0 {
		r.sayf("%s", r.env.Err.Warn.Sprintf("With less than about %s of free disk space, etcd %s crashes.", old.CopySize(), old[0].Version))
	}
	for _, risk := range r.result.Risks {
		r.sayf("%s", r.env.Err.Warn.Sprint(r.describeRisk(risk)))
	}
	if gaps := health.NotChecked(r.cluster.Unchecked, health.HeartbeatsNotAsked, health.FormerURLs, health.PeerPortClosed, health.PeerTrust); gaps != "" {
		r.sayf("%s", gaps)
	}
	if !r.DryRun {
		r.sayf("")
	}
}

// howToMakeRoom is for a database that has no free space to reclaim.
func (r *run) howToMakeRoom() prose.Text {
	switch {
	case r.cluster.Members.HaveNoHistory():
		return "It has no history, so delete keys, or raise the quota: see `etcdops help database-full`"
	case r.cluster.Voters <= 2 && !r.AllowDowntime:
		return "To delete the history of all keys, add --compact and, as all clients wait meanwhile, --allow-downtime."
	}
	return "To delete the history of all keys, add --compact."
}

func (r *run) describeSteps() string {
	if r.isIdle() {
		return "Nothing to do: no available voter has much space to reclaim."
	}
	var steps []string
	if r.Compact {
		steps = append(steps, fmt.Sprintf("deletes the history before revision %d", r.result.Revision))
	}
	switch pending := r.pending(); {
	case len(pending) == 1:
		steps = append(steps, "defragments "+pending[0].Name)
	case len(pending) > 1:
		steps = append(steps, fmt.Sprintf("defragments %d members one at a time", len(pending)))
	}
	if r.result.Alarm {
		steps = append(steps, "disarms the alarm NOSPACE if there is room")
	}
	return "This " + english.OxfordWordSeries(steps, "and") + "."
}

func (r *run) describeRisk(risk Risk) string {
	switch risk {
	case RiskHistory:
		return "The history is lost, so undelete needs a backup, and lagging watches fail."
	case RiskHandOver:
		return r.pending().Leader().Name + " first hands over the leadership, so a few writes may fail at that moment."
	case RiskNoLock:
		if unseen := plan.Unseen(r.cluster.Verdict); len(unseen) > 0 {
			return "Another run may have left " + unseen.Names("or") + " blocked. Make sure on their machines that they serve, and that no other run starts."
		}
		return "A full database can't store a lock, so a second run could block a second member. Make sure that no other run starts."
	case RiskDowntime:
	}
	needed := &r.pending().Where(func(m *health.Row) bool { return plan.Downtime(r.cluster.Verdict, m) != "" })[0]
	return fmt.Sprintf("While %s is blocked, all clients may wait, and leases may expire: %s.", needed.Name, plan.Downtime(r.cluster.Verdict, needed))
}

// showMember prints a member's line in the plan, or in the progress.
func (r *run) showMember(m *Member) {
	text := fmt.Sprintf("%s, %s in use", size(m.Size), size(m.InUse))
	switch m.Outcome {
	case Defragmented:
		text = fmt.Sprintf("%s → %s  %.1fs", size(m.Size), size(m.SizeAfter), m.Seconds)
		if m.Successor != "" {
			text += "  after handing the leadership to " + m.Successor
		}
	case LittleGain:
		text += "  skipped: little to gain"
	case Learner:
		text = "skipped: etcd doesn't defragment learners"
	case Unavailable:
		text = "skipped: " + r.cluster.Members.ByID(m.ID).Reason
	case Pending, Started:
	}
	width := 0
	for _, other := range r.result.Members {
		width = max(width, utf8.RuneCountInString(other.Name))
	}
	r.sayf("%s%s  %s", m.Name, strings.Repeat(" ", width-utf8.RuneCountInString(m.Name)), text)
}

// showDefragmenting shows the time so far. The members have the same data, so an earlier one's time is an estimate.
func (r *run) showDefragmenting(m *health.Row) {
	var maxSeconds float64
	for _, done := range r.result.Members {
		maxSeconds = max(maxSeconds, done.Seconds)
	}
	r.progress.Show("defragmenting "+m.Name, time.Duration(maxSeconds)*time.Second)
}

func (r *run) showEnd() {
	if missed := r.result.names(Unavailable); len(missed) > 0 {
		r.sayf("Run this command again for %s later: a full file there would stop all writes.", english.WordSeries(missed, "and"))
	}
	if crowded := r.cluster.With(health.NearlyFull); len(crowded) > 0 {
		r.sayf("The database of %s is still nearly full: see `etcdops help database-full`", crowded.Names("and"))
	} else if r.result.Compacted {
		r.sayf("The history grows again unless something compacts it regularly. For automatic compaction, see `etcdops help database-full`")
	}
	switch done, mark := r.result.names(Defragmented), r.env.Err.Good.Sprint("✓"); {
	case r.result.Disarmed:
		r.sayf("%s The alarm NOSPACE is disarmed. Writes work.", mark)
	case len(done) == 0:
		r.sayf("%s No member had to be defragmented.", mark)
	default:
		r.sayf("%s Defragmented %s.", mark, english.WordSeries(done, "and"))
	}
}

func size(bytes int64) string {
	if bytes <= 0 {
		return "?"
	}
	return humanize.Bytes(uint64(bytes))
}
