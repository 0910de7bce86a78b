package memberrecover

import (
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
	"etcdops/promote/recovery"
	"etcdops/promote/recovery/storage"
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
		Removed: []member.Member{
			{ID: 2, Name: "m2", PeerURLs: []string{"http://10.0.0.2:2380"}},
			{Name: "m3\x1b[2J", PeerURLs: []string{"http://[2001:db8::3]:2380"}},
			{PeerURLs: []string{"http://10.0.0.4:2380"}, IsLearner: true},
		},
	}
	d := &command{Finder: lookup.Finder{Console: &c}, start: "Start etcd: `systemctl start etcd`"}
	d.showPlan(plan)
	d.showResult(t.Context(), plan)

	screen.WriteString("\n--- with --snapshot\n")
	plan.Member.PeerURLs, plan.Removed, plan.Alarms = []string{"http://localhost:2380"}, plan.Removed[:2], nil
	plan.Snapshot = &recovery.Snapshot{Path: "/var/backups/etcd/backup.db", Snapshot: storage.Snapshot{Revision: 80000, Keys: 1520, Size: 290e6}}
	plan.Snapshot.Members = plan.Removed[:1]
	plan.Revision, plan.NewClusterID = 81200, 0x37ab768d04d792c2
	d.showPlan(plan)
	d.showResult(t.Context(), plan)

	screen.WriteString("\n--- a dry run with another cluster's snapshot\n")
	plan.MembersDiffer, plan.Snapshot.Alarms = true, []string{"NOSPACE"}
	plan.Snapshot.Members = []member.Member{{Name: "other", PeerURLs: []string{"http://10.0.1.1:2380"}}}
	plan.Obstacles = []*recovery.RefusedError{{Problem: prose.Problem{Message: "the etcd of m1 is running", Hint: "stop it with `systemctl stop etcd`, and run this command again"}}}
	d.DryRun = true
	d.showPlan(plan)

	screen.WriteString("\n--- a promoted member's own database, which fills the quota\n")
	plan.MembersDiffer, plan.Snapshot.Alarms, plan.Obstacles, plan.Removed = false, nil, nil, plan.Removed[:1]
	plan.Snapshot.Path, plan.Snapshot.NoChecksum, plan.Snapshot.Auth = "/var/lib/etcd/member/snap/db", true, true
	plan.Quota, plan.WALDir = 280e6, "/wal"
	d.DryRun, d.start = false, "Start the member's service as usual."
	d.showPlan(plan)
	d.showResult(t.Context(), plan)

	screen.WriteString("\n--- without settings\n")
	d.snapshot, d.dataDir = plan.Snapshot, "/home/operator/projects/search/deployments/standalone/milvus/volumes/etcd"
	d.showNeededSettings()

	const path = "../../testdata/screens/recover.txt"
	screentest.Compare(t, path, screen.String())
}
