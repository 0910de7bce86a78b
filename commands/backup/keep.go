package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// The marks at the end of a name, for a backup that may be worse than the older ones. Names are stored, so these never change.
const (
	doubtful = "-doubtful" // see doubtAbout
	behind   = "-behind"   // the revision has gone back since an older backup
)

// notSnapshot is the revision of a file that has other content.
const notSnapshot = -1

// newBackup is a verified snapshot that has no name yet.
type newBackup struct {
	cluster  member.ClusterID
	began    time.Time
	revision int64
	doubt    string // see doubtAbout
}

// oldBackup is a file that was there before the new backup began.
type oldBackup struct {
	name     string
	written  time.Time
	revision int64  // 0 if it is empty or damaged
	cluster  string // these two are only known from a standard name
	mark     string
}

// place is what the operator has asked for, and what the directory has.
type place struct {
	file     string      // the name that the operator has chosen; "" if the path is a directory
	existing []oldBackup // the file with that name, if there is one
	standard []oldBackup // the files with a standard name, of any cluster
	keep     int         // how many backups remain; 0 = all
}

// outcome says what to do with the files.
type outcome struct {
	name    string   // that of the new backup
	expired []string // the backups to delete

	objection string // why the command fails, although it has saved the backup; "" if it doesn't
	hint      prose.Text
}

// decide names the new backup, and says what happens to the older ones.
func decide(saved newBackup, p place) outcome {
	ours := slices.DeleteFunc(slices.Clone(p.standard), func(b oldBackup) bool { return b.cluster != saved.cluster.String() })
	slices.SortFunc(ours, func(a, b oldBackup) int { // the best first
		return cmp.Or(cmp.Compare(b.revision, a.revision), cmp.Compare(b.name, a.name))
	})
	atRisk := ours
	if p.file != "" {
		atRisk = p.existing
	}

	name := saved.standardName("")
	switch n := slices.IndexFunc(atRisk, func(b oldBackup) bool { return b.isAheadOf(saved, ours) }); {
	case n >= 0:
		return outcome{
			name:      saved.standardName(behind),
			objection: fmt.Sprintf("the revision has gone back from %d in %s, so no backup is replaced", atRisk[n].revision, atRisk[n].name),
			hint:      "if the cluster has lost its data, see `etcdops help restore`; if its data is right, move the backups from before away",
		}
	case len(p.existing) > 0 && p.existing[0].revision == notSnapshot:
		return outcome{name: name, objection: p.file + " isn't replaced, because it isn't a snapshot", hint: "delete it, or name another file"}
	case len(p.existing) > 0 && saved.doubt != "":
		return outcome{name: name, objection: p.file + " isn't replaced, because the new backup may be worse", hint: "see what to do with: `etcdops members`"}
	case saved.doubt != "", p.file != "", p.keep == 0:
		return outcome{name: cmp.Or(p.file, name)}
	}

	// Marked backups don't count, so that they can't push the last good one out.
	result, kept := outcome{name: name}, 1
	for _, b := range ours {
		switch {
		case b.name == name: // it was saved in the same second, at the same revision
		case kept >= p.keep:
			result.expired = append(result.expired, b.name)
		case b.mark == "":
			kept++
		}
	}
	return result
}

// isAheadOf reports whether the cluster has had a lower revision since this backup. A cluster that has lost its data
// catches up with new writes, so the backups that have seen the lower revision count too.
func (b oldBackup) isAheadOf(saved newBackup, others []oldBackup) bool {
	return b.revision > saved.revision || slices.ContainsFunc(others, func(later oldBackup) bool {
		return later.mark == behind && later.written.After(b.written) && later.revision < b.revision
	})
}

// standardName returns the name of a backup in a directory. A doubt replaces the mark, because the member may only lag.
func (b newBackup) standardName(mark string) string {
	if b.doubt != "" {
		mark = doubtful
	}
	return fmt.Sprintf("etcd-%s-%s-%d%s.db", b.cluster, b.began.UTC().Format("20060102T150405Z"), b.revision, mark)
}

var standardName = regexp.MustCompile(`^etcd-([0-9a-f]+)-\d{8}T\d{6}Z-(\d{1,18})(` + doubtful + `|` + behind + `)?\.db$`)

// parseName reads a standard name.
func parseName(name string, written time.Time) (_ oldBackup, isStandard bool) {
	match := standardName.FindStringSubmatch(name)
	if match == nil {
		return oldBackup{}, false
	}
	revision, _ := strconv.ParseInt(match[2], 10, 64) // the pattern only lets numbers pass
	return oldBackup{name: name, written: written, revision: revision, cluster: match[1], mark: match[3]}, true
}
