package backup

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"etcdops/commands/console"
	"etcdops/discover/prose"
)

// restoredRevision is a revision that no cluster reaches by its writes. "member recover" raises the revision above it, and
// so do the manual's steps for etcdutl.
const restoredRevision = 1_000_000_000_000

// series is the backups of one cluster in one directory. --max-age judges each series by itself, so that one cluster's
// backups can't hide that another's have stopped.
type series struct {
	dir     string
	cluster string    // "" if no name has an ID
	dated   []*Listed // the oldest first, without those that have a time in the future
}

// checkAge returns the newest unmarked backup of each series, and an error if one is missing or older than maxAge.
// files has the oldest first.
func checkAge(files []*Listed, maxAge time.Duration, now time.Time) (chosen []*Listed, err error) {
	all := splitSeries(files, now)
	for _, s := range all {
		others := slices.DeleteFunc(slices.Clone(all), func(other *series) bool { return other == s || other.dir != s.dir })
		if n := slices.IndexFunc(others, s.isRestoredAs); n >= 0 {
			s.dated[0].remark = fmt.Sprintf("%s: its age doesn't count, because a restore seems to have replaced it with %s", cmp.Or(s.cluster, s.dated[0].File), others[n].cluster)
			continue
		}

		of, hint := "", prose.Text("see why the last runs of `etcdops backup` have failed, or have marked their files")
		if s.cluster != "" {
			of = " of cluster " + s.cluster
		}
		if len(others) > 0 {
			hint += "; only if that cluster was retired, or a restore has replaced it, move its backups out of this directory"
		}

		newest := s.newestUnmarked()
		if newest == nil {
			err = console.Fail(console.ExitFailed, fmt.Errorf("each backup%s in %s is marked, or has a time in the future", of, s.dir), "check the clock, and "+hint)
			continue
		}
		chosen = append(chosen, newest)
		if age := now.Sub(newest.Time); age > maxAge {
			err = console.Fail(console.ExitFailed, fmt.Errorf("the newest unmarked backup%s is %s old, which is more than --max-age: %s", of, console.Duration(age), newest.File), hint)
		}
	}
	return chosen, err
}

// splitSeries sorts files into their series.
func splitSeries(files []*Listed, now time.Time) (all []*series) {
	for _, f := range files {
		dir, cluster := filepath.Dir(f.File), f.backup.cluster
		if cluster == "" {
			cluster = onlyCluster(files, dir)
		}
		n := slices.IndexFunc(all, func(s *series) bool { return s.dir == dir && s.cluster == cluster })
		if n < 0 {
			n = len(all)
			all = append(all, &series{dir: dir, cluster: cluster})
		}
		if !isAfterNow(f.Time, now) {
			all[n].dated = append(all[n].dated, f)
		}
	}
	return all
}

// onlyCluster returns the ID in the names of a directory's files, or "" if there are several or none. A file that the operator
// has named is taken to belong to that cluster.
func onlyCluster(files []*Listed, dir string) (cluster string) {
	for _, f := range files {
		if f.backup.cluster == "" || filepath.Dir(f.File) != dir {
			continue
		}
		if cluster != "" && cluster != f.backup.cluster {
			return ""
		}
		cluster = f.backup.cluster
	}
	return cluster
}

// isRestoredAs reports whether the other series continues this one, under the new ID that a restore has given the cluster.
// A cluster that has started without its data may have another ID too, but its revision is low.
func (s *series) isRestoredAs(other *series) bool {
	if len(s.dated) == 0 || len(other.dated) == 0 {
		return false
	}
	byRevision := func(a, b *Listed) int { return cmp.Compare(a.backup.revision, b.backup.revision) }
	highest, othersLowest := slices.MaxFunc(s.dated, byRevision), slices.MinFunc(other.dated, byRevision)
	isRaised := othersLowest.backup.revision > max(restoredRevision, highest.backup.revision)
	return isRaised && other.dated[0].Time.After(s.dated[len(s.dated)-1].Time)
}

// newestUnmarked returns nil if there is no such backup.
func (s *series) newestUnmarked() *Listed {
	for _, f := range slices.Backward(s.dated) {
		if f.backup.mark == "" {
			return f
		}
	}
	return nil
}
