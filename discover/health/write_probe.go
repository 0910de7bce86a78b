package health

import (
	"slices"

	"etcdops/discover/member"
)

// A read usually proves that writes work. But etcd 3.4 and 3.5 also start with a database and no log. They then skip each
// new entry as already applied, so they serve reads and answer no write. Listing the alarms shows that, because it goes
// through the log. It changes no data, but it adds an entry, so only "members --check" does it, and an agent
// whose clients' writes have timed out. Without a user, and for that agent, the probe is a deletion of no keys instead.

// WriteProbe is the result of listing the alarms at the leader. The zero value means that this wasn't done.
type WriteProbe struct {
	Done    bool   `json:"done"`              // the leader was asked, and hasn't refused the user
	Failure string `json:"failure,omitempty"` // why the leader hasn't listed them, or ""
}

// panicsAfterProbe reports whether a version may panic at its next start if the alarms were listed.
func panicsAfterProbe(version string) bool { return member.IsVersionIn(version, "3.5.3", "3.5.5") }

// mayHideFailingWrites reports whether a member has a version whose reads don't prove that writes work.
func (r *Row) mayHideFailingWrites() bool {
	return MinorOf(r.Version) == 3004 || MinorOf(r.Version) == 3005
}

// ToProbe returns the leader if a write probe is needed and safe, or else nil. All members apply the probe's entry, so
// the versions of all must be known.
func (v *Verdict) ToProbe() *Row {
	isUnfit := func(m Row) bool { return !m.mayHideFailingWrites() || panicsAfterProbe(m.Version) }
	knowsAll := v.evidence.Limit == NoLimit && !v.evidence.ListUnconfirmed
	leaders := v.PossibleLeaders().Serving()
	if !v.Writes() || v.Has(Split) || !knowsAll || len(leaders) != 1 || slices.ContainsFunc(v.Members, isUnfit) {
		return nil
	}
	return &leaders[0]
}

// ToProbeAfterTimeouts is like ToProbe, for the deletion, which is safe in all versions. It prefers the leader.
func (v *Verdict) ToProbeAfterTimeouts() *Row {
	if !v.Writes() || v.Has(Split) {
		return nil
	}
	return &slices.Concat(v.PossibleLeaders(), v.Members.Voters()).Serving()[0]
}

// doubtsWrites reports whether a proxy's last writes have just timed out, and no probe has shown whose fault that is.
func (v *Verdict) doubtsWrites() bool {
	e := &v.evidence
	return e.TimedOut != nil && e.At.Sub(*e.TimedOut) < refusalCounts && (e.Probe == nil || !e.Probe.Done)
}
