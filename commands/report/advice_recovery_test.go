package report

import (
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup/ask"
	"etcdops/discover/health"
)

// recoverOn returns the advice that follows the choice of a survivor on another machine. other may be "".
func recoverOn(name, other string) string {
	text := " Writes that " + name + " lacks are lost. To recover, stop all other members and any kube-apiserver, and keep them off. On " + name +
		", stop etcd unless etcdops runs it, and run etcdops member recover\n"
	if other != "" {
		text += "After a recovery, move etcd's data aside on " + other + ", and start a proxy there.\n"
	}
	return text + "After a recovery, restart clients, and add members: see etcdops help no-quorum"
}

func TestRecoveryCommandIsOnlyForTheSurvivor(t *testing.T) {
	for own, want := range map[*health.Own][]string{nil: nil, {ID: 4}: nil, {ID: 3}: {"etcdops member recover --data-dir 'my data'"}} {
		evidence := health.Evidence{Members: cluster(stopped, stopped, survivor(9, 9), survivor(8, 8), stopped)}
		verdict := health.Judge(evidence)
		evidence.Own = own
		var codes, commands []string
		for _, step := range console.Urgent(adviceFor(verdict, &control.Members{Evidence: evidence}, caller{DataDir: "my data"})).IfLost {
			codes, commands = append(append(codes, step.Code), step.Members...), append(commands, step.Shown()...)
		}
		if got := strings.Join(codes, " "); got != "recover m3 discard_data m4 grow" || !slices.Equal(commands, want) {
			t.Errorf("on %+v: got %s with %q, want the commands %q", own, got, commands, want)
		}
	}
}

func TestNoQuorumFitsOneScreen(t *testing.T) {
	const columns, rows = 80, 24 - 1 // the prompt follows
	for _, path := range []string{
		"", "/etc/default/etcd", "/etc/kubernetes/manifests/etcd.yaml",
		"/var/lib/rancher/k3s/server/db/etcd/config", "/var/lib/rancher/rke2/server/db/etcd/config",
	} {
		answers := &ask.Members{Through: path}
		answers.ClusterID, answers.At, answers.Depth = 1, time.Now(), health.DepthLinks
		members := cluster(stopped, unreachable(health.NoConnection), survivor(9, 9))
		members[0].Reason, members[1].Reason, members[2].Reason = "connection refused", "no connection in time", "it has no leader"
		answers.Evidence.Members = members
		if path == "" {
			answers.Through, answers.HasProxy = "member m3 at localhost:2379 (etcdops.service)", true
			answers.Own = &health.Own{ID: 3, PeerURLs: members[2].PeerURLs}
		} else {
			answers.Platform = platformAt(t, path)
		}
		var screen strings.Builder
		c := console.New(nil, &screen, &screen)
		c.StdoutWidth = columns
		c.SetColor(console.ColorNever)
		r := NewMembers(answers, "", nil)
		if err := c.Print("", r, r.Page(&c, "")); err != nil {
			t.Fatal(err)
		}
		used := 0
		for line := range strings.Lines(screen.String()) {
			used += 1 + (console.Width(strings.TrimSuffix(line, "\n"))-1)/columns
		}
		if used > rows || strings.Contains(screen.String(), "member recover") == answers.Platform.ManagesMembers() {
			t.Errorf("%d rows:\n%s", used, &screen)
		}
	}
}
