package cluster

import (
	"context"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// Disarm disarms the alarms of a learner that has been removed, and no others. It can be repeated.
func (c *Cluster) Disarm(ctx context.Context, learner member.MemberID) error {
	// The leader accepts alarms from the learner until it has applied the removal. An answer to the no-op shows that it has.
	if _, _, err := c.status(ctx); err == nil {
		c.addNoOp(ctx)
	}

	var alarms []remote.Alarm
	isListed, isDone := false, false
	err := c.change(ctx, func([]member.Member) (bool, error) { return isDone, nil }, func(ctx context.Context, client *clientv3.Client) (err error) {
		if !isListed { // a retry would miss an alarm that was disarmed without a response
			if alarms, err = listAlarms(ctx, client); err != nil {
				return err
			}
			isListed = true
		}
		for _, alarm := range disarmable(alarms, learner) {
			kind := pb.AlarmType(pb.AlarmType_value[alarm.Kind])
			if _, err := client.AlarmDisarm(ctx, &clientv3.AlarmMember{MemberID: uint64(learner), Alarm: kind}); err != nil {
				return err
			}
		}
		isDone = true
		return nil
	})
	if err != nil {
		return fmt.Errorf("disarm the alarms of learner %s: %w", learner, err)
	}

	for _, alarm := range alarms {
		if slices.Contains(disarmable(alarms, learner), alarm) {
			c.Reporter.Sayf("disarmed the learner's alarm %s", alarm.Kind)
		} else if alarm.Member == learner {
			c.Reporter.Sayf("the learner's alarm %s stays, because disarming it could switch off another member's", alarm.Kind)
		}
	}
	if cause := explainAlarms(alarms, learner); cause != nil && *cause != c.explained {
		c.Reporter.Sayf("%s", cause.Message)
		c.Reporter.Sayf("next, %s", cause.Hint)
	}
	return nil
}

func listAlarms(ctx context.Context, client *clientv3.Client) (alarms []remote.Alarm, err error) {
	list, err := client.AlarmList(ctx)
	if err != nil {
		return nil, err
	}
	for _, alarm := range list.Alarms {
		alarms = append(alarms, remote.Alarm{Kind: alarm.Alarm.String(), Member: member.MemberID(alarm.MemberID)})
	}
	return alarms, nil
}

// disarmable returns the learner's alarms, unless disarming them would switch off another member's. When the last
// alarm of one kind is disarmed, etcd 3.5 stops enforcing the other kind, too (Alarm, server/etcdserver/apply.go).
func disarmable(alarms []remote.Alarm, learner member.MemberID) []remote.Alarm {
	return slices.DeleteFunc(slices.Clone(alarms), func(a remote.Alarm) bool {
		return a.Member != learner || slices.ContainsFunc(alarms, func(b remote.Alarm) bool { return b.Member != learner && b.Kind != a.Kind })
	})
}

// failForAlarms returns the error with which the alarms of the last status end a promotion. There must be an alarm.
func (c *Cluster) failForAlarms(learner member.MemberID) error {
	err := explainAlarms(c.alarms, learner)
	c.explained = *err
	return err
}

// explainAlarms says why the alarms were raised, and what makes the next promotion work. It returns nil if there are
// none. The alarms of other members come first, because they outlast the undo.
func explainAlarms(alarms []remote.Alarm, learner member.MemberID) *LearnerError {
	const repair prose.Text = "repair the cluster before you promote again; see what to do with: `etcdops proxy members`"
	has := func(kind string, isOwn bool) bool {
		return slices.ContainsFunc(alarms, func(a remote.Alarm) bool { return a.Kind == kind && (a.Member == learner) == isOwn })
	}
	switch {
	case len(alarms) == 0:
		return nil
	case has(remote.AlarmCorrupt, false):
		return NewLearnerError("members have different data, so writes fail (alarm CORRUPT)", repair)
	case has(remote.AlarmNoSpace, false):
		return NewLearnerError("another member's database has reached its space quota, so writes fail (alarm NOSPACE)", repair)
	case has(remote.AlarmCorrupt, true):
		return NewLearnerError(
			"the learner's data differed from the leader's (alarm CORRUPT)",
			"check this machine's disk, and promote again if the other members pass: `etcdops proxy members --check`",
		)
	}
	// No finite quota is sure to be enough: a learner may apply old writes faster than it compacts them.
	return NewLearnerError(
		"the learner reached its space quota (alarm NOSPACE): it replays the cluster's log, including writes that the others have compacted and defragmented",
		"promote again, and give etcd --quota-backend-bytes=-1 (after --, unless you start it yourself); the others' quota still limits the data. Then defragment the new member, and give it their quota",
	)
}
