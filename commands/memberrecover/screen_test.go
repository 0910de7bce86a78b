package memberrecover

import (
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery"
	"etcdops/scripts/testkit/screentest"
)

func TestScreen(t *testing.T) {
	var screen strings.Builder
	c := console.New(nil, &screen, &screen)
	c.StderrWidth = 80
	c.SetColor(console.ColorNever)
	plan := &recovery.Plan{
		ClusterID: 0x6f0216a79109344e, Member: member.Member{ID: 1, Name: "m1", PeerURLs: []string{"http://192.0.2.1:2380"}}, Version: "3.5", LastTerm: 7, LastIndex: 81234, Alarms: []string{"NOSPACE"},
		DataDir: "/var/lib/etcd", Backup: "/var/lib/etcd/backup", BackupSize: 310e6, Etcd: etcd.Binary{Path: "/usr/bin/etcd", Version: "3.5.16"},
		RaisesRevision: true,
		Removed: []member.Member{
			{Name: "m2", PeerURLs: []string{"http://10.0.0.2:2380"}},
			{Name: "m3\x1b[2J", PeerURLs: []string{"http://[2001:db8::3]:2380"}},
			{PeerURLs: []string{"http://10.0.0.4:2380"}, IsLearner: true},
		},
	}
	d := &command{Finder: lookup.Finder{Console: &c}, start: "Start etcd: `systemctl start etcd`"}
	d.showPlan(plan)
	d.showResult(t.Context(), plan)

	const path = "../../testdata/screens/recover.txt"
	screentest.Compare(t, path, screen.String())
}
