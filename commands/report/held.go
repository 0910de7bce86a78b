package report

import (
	"cmp"
	"fmt"
	"time"

	"etcdops/commands/console"
	"etcdops/proxy/admin"
)

// holdCauses has the words for admin.HoldEvent.Cause.
var holdCauses = map[string]string{
	"leader_stopped": "the leader %s stopped",
	"member_stopped": "%s stopped",
	"no_answer":      "no leader answered at %s",
}

// failureLead is how long before writes were held a request may have failed because of the same event.
const failureLead = time.Second

// heldWrites says when writes have last waited for a leader, or returns "". A write that a follower has lost fails
// only when etcd's time limit ends, so "none failed" isn't said before that.
func heldWrites(held *admin.HeldWrites, failures *admin.Failures) string {
	if held == nil || held.Last == nil {
		return ""
	}
	last := held.Last
	event := fmt.Sprintf(cmp.Or(holdCauses[last.Cause], "%s stopped serving"), last.Member)
	maxWait := time.Duration(last.MaxWait * float64(time.Second))
	text := fmt.Sprintf("%s ago, %s: %s waited up to %s", console.Duration(time.Since(last.At)), event, console.Counted(last.Writes, "write"), waitTime(maxWait))
	switch {
	case failures == nil || (failures.Last != nil && failures.Last.After(last.At.Add(-failureLead))):
		return text + "."
	case time.Since(last.At) < maxWait+etcdTimeLimit:
		return text + ", and none has failed so far."
	}
	return text + ", and none failed."
}

// etcdTimeLimit is how long etcd waits for a proposal if its election timeout is 5 s.
const etcdTimeLimit = 15 * time.Second

func waitTime(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", (d + time.Millisecond - 1).Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
