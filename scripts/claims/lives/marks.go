//go:build linux

package lives

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/life"
)

// workRevision is the least revision that a cluster file has for a mark from after a fill. The file rounds it down.
const workRevision = 1024

// startWiped starts a founder as if its volume weren't mounted, and blocks until it serves.
func (p *player) startWiped(ctx context.Context, n *node) error {
	for _, x := range p.proxies {
		x.kept, _ = x.readFile() // a proxy without a file has no duty here
	}
	if err := os.Rename(n.dataDir(), n.unmountedDir()); err != nil {
		return err
	}
	if err := n.start(ctx); err != nil {
		return err
	}

	list, err := n.list(ctx)
	if err == nil && (len(list.Members) != 1 || list.Members[0].ID != n.id) {
		return fmt.Errorf("%s should be alone with its old ID %v, but lists %s", n.name, n.id, describe(list.Members))
	}
	return err
}

// restartAndWrite raises the term of a member that runs alone, and then sends it the requests.
func (n *node) restartAndWrite(ctx context.Context, writes ...request) error {
	n.stop(syscall.SIGKILL)
	if err := n.start(ctx); err != nil {
		return err
	}
	return n.insistOnEach(ctx, writes...)
}

// remount kills a wiped founder, and gives it its old data.
func (n *node) remount() error {
	n.stop(syscall.SIGKILL)
	if err := os.RemoveAll(n.dataDir()); err != nil {
		return err
	}
	return os.Rename(n.unmountedDir(), n.dataDir())
}

func (n *node) unmountedDir() string { return n.dataDir() + "-unmounted" }

// checkRefuses fails if the proxy writes to a wiped founder, or lets it change the list or the bans.
func checkRefuses(ctx context.Context, x *proxy, wiped *node) error {
	if err := checkAvoids(ctx, x, wiped); err != nil {
		return err
	}

	// The next step may restart the proxy, or let the founder pass its mark.
	var file clusterFile
	err := until(ctx, waitTimeout, func() (err error) {
		if file, err = x.readFile(); err == nil && !file.MarkOf(wiped.id).IsFork {
			return fmt.Errorf("hasn't saved that %s is a fork", wiped.name)
		}
		return err
	})
	if err != nil {
		return err
	}

	lists := [][]member.Member{file.Members}
	if strings.HasPrefix(x.source, "--endpoints") {
		lists = append(lists, file.Earlier...)
	}
	isKept := func(list []member.Member) bool { return compareMembers(list, x.kept.Members) == nil }
	switch {
	case describe(file.Removed) != describe(x.kept.Removed):
		return fmt.Errorf("bans %s beside the wiped founder", describe(file.Removed))
	case !slices.ContainsFunc(lists, isKept):
		return fmt.Errorf("has lost the list %s beside the wiped founder", describe(x.kept.Members))
	}
	return nil
}

// checkMarks fails unless a file has the marks and the rollback that a duty with Serves demands.
func (p *player) checkMarks(ctx context.Context, x *proxy, file clusterFile, duty life.Duty, living truth) error {
	for _, n := range p.nodesAt(duty.Marks) {
		if mark := file.MarkOf(n.id); mark.Revision < workRevision {
			// The checks of this command raise the marks too, which saves the wait for the next ping.
			_, err := x.members(ctx)
			return errors.Join(fmt.Errorf("has the old mark %+v for %s", mark, n.name), err)
		}
	}
	if duty.ReportsRollback && !x.hasAccepted && file.Rollback == nil {
		return errors.New("doesn't report that the cluster has gone back")
	}
	return checkNoFork(file, living.serving)
}

// checkNoFork fails if a file has one of the nodes as a fork.
func checkNoFork(file clusterFile, nodes []*node) error {
	for _, n := range nodes {
		if file.MarkOf(n.id).IsFork {
			return fmt.Errorf("refuses the living member %s", n.name)
		}
	}
	return nil
}

// checkReports fails if the proxy has saved a rollback or a fork without a reason.
func checkReports(x *proxy, duty life.Duty) error {
	file, _ := x.readFile() // without a file, it has saved neither
	switch {
	case duty.NoRollback && file.Rollback != nil:
		return errors.New("reports a rollback, but the cluster hasn't gone back")
	case duty.NoFork && slices.ContainsFunc(file.Marks, func(m member.Mark) bool { return m.IsFork }):
		return errors.New("reports a fork, but no member has lost data")
	}
	return nil
}
