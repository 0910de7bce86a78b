package cluster

import (
	"slices"
	"testing"

	"etcdops/discover/remote"
)

func TestDisarmable(t *testing.T) {
	type alarms = []remote.Alarm
	var (
		full      = remote.Alarm{Kind: remote.AlarmNoSpace, Member: fakeLearner}
		corrupt   = remote.Alarm{Kind: remote.AlarmCorrupt, Member: fakeLearner}
		voterFull = remote.Alarm{Kind: remote.AlarmNoSpace, Member: fakeMember}
		unnamed   = remote.Alarm{Kind: remote.AlarmCorrupt}
	)
	for _, test := range []struct{ active, want alarms }{
		{nil, nil},
		{alarms{full, corrupt}, alarms{full, corrupt}},
		{alarms{voterFull, full}, alarms{full}},
		{alarms{voterFull, unnamed}, nil},
		{alarms{corrupt, unnamed}, alarms{corrupt}},
		{alarms{full, unnamed}, nil},
		{alarms{corrupt, voterFull}, nil},
	} {
		if got := disarmable(test.active, fakeLearner); !slices.Equal(got, test.want) {
			t.Errorf("%v: got %v, want %v", test.active, got, test.want)
		}
	}
}
