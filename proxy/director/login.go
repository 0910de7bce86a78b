package director

import (
	"cmp"
	"time"

	"etcdops/proxy/director/timers"
)

// A login changes no data, so it may be sent twice. That matters, because clientv3 renews no lease until its login is
// answered, and etcd takes seconds to report a dropped proposal. But hashing a password costs a member so much CPU time
// that a burst of logins makes it look dead. Sending those again would overload the next member, too.

// loginPace is how long the cluster needs for logins.
type loginPace struct {
	min    atomicDuration // about the time for one hash; 0 before the first login
	recent pace
}

func (p *loginPace) add(now time.Time, latency time.Duration) {
	if latency > 0 {
		p.min.set(min(cmp.Or(p.min.get(), latency), latency))
		p.recent.addPeak(now, latency)
	}
}

// overdueAfter returns twice the time that a member may need for that many logins, with a single core.
func (p *loginPace) overdueAfter(open int64, now time.Time) time.Duration {
	return 2 * max(time.Duration(open)*cmp.Or(p.min.get(), timers.PasswordHash), p.recent.max(now))
}

// reviewLogin is Review for a login that may be sent again.
func (c *Call) reviewLogin(e *Endpoint, o *Owed, now time.Time) (mustEnd bool) {
	v := e.d.current()
	s, waited := v.status(e), now.Sub(o.Since)
	switch {
	case waited < e.d.logins.overdueAfter(e.openLogins.Load(), now):
		return false
	case s.IsStalled && !c.Session.hasToken(), !s.IsUsable && v.HasQuorum:
		return true
	}
	return waited >= timers.Overdue && o.hasOutlastedCheck(s, waited)
}
