package state

import (
	"time"

	"etcdops/proxy/director/timers"
)

// If all members are slow, each call looks like the start of a fault, and checks, comparisons and races would multiply
// the load. So the clients' calls then pay for the proxy's quorum reads. While too many are unpaid, there are no races,
// and only a call that takes far longer than the recent ones causes a check.

// Two calls pay for three reads. That leaves room for the checks that are made anyway, within two reads for a call.
const (
	readPrice   = 2
	callPayment = 3
	maxDebt     = 30 * readPrice

	outlierFactor = 8 // a saturated cluster's latencies vary that much
)

// budget limits the quorum reads at serving members.
type budget struct {
	debt      int
	slowUntil time.Time // the cluster counts as slow everywhere
}

// chargeProbe is called for each probe that starts.
func (m *Machine) chargeProbe(e *endpoint, q Question) {
	if e.state == Serving && (q == Read || q == Check || q == AwaitLeader) {
		m.budget.debt = min(m.budget.debt+readPrice, maxDebt)
	}
}

// creditCalls counts the calls and the relays' reads since the last step.
func (m *Machine) creditCalls(usage map[ID]Usage) {
	for id, u := range usage {
		reads, calls := int(u.InlineReads-m.usage[id].InlineReads), int(u.Sent-m.usage[id].Sent)
		m.budget.debt = min(max(0, m.budget.debt+readPrice*reads-callPayment*calls), maxDebt)
	}
}

// noteDraw records that a comparison or a race has found no member much quicker than a slow one.
func (m *Machine) noteDraw() { m.budget.slowUntil = m.now.Add(timers.MaxEjection) }

// isOverBudget allows one unpaid read, because a leader check comes before its write.
func (m *Machine) isOverBudget() bool {
	return m.budget.debt > readPrice && !m.dueOrWake(m.budget.slowUntil)
}

// CheckDelay returns how long a call must at least wait to cause a check, if recent ones have had this latency.
func (s *Snapshot) CheckDelay(recent time.Duration) time.Duration {
	if !s.IsOverBudget {
		return 0
	}
	return min(outlierFactor*recent, timers.CheckTimeout.Base)
}
