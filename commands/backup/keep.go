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

// keepBesideFile is like --keep for the marked backups that are saved instead of a named file.
const keepBesideFile = 2

// clockSkew is how far the clocks of machines that share a directory may differ.
const clockSkew = time.Minute

// newBackup is a verified snapshot that has no name yet.
type newBackup struct {
	cluster  member.ClusterID
	began    time.Time
	revision int64
	doubt    string // see doubtAbout
	isSplit  bool
}

// oldBackup is a file that was there before the new backup began.
type oldBackup struct {
	name     string
	written  time.Time // when the file was last changed, as by a copy
	revision int64     // 0 if it is empty or damaged
	began    time.Time // these three are only known from a standard name
	cluster  string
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
	atRisk, keep := ours, p.keep
	if p.file != "" {
		atRisk, keep = p.existing, keepBesideFile
	}

	result := outcome{name: saved.standardName("")}
	lost := findLoss(saved, atRisk, ours)
	switch {
	case lost != nil:
		result = lost.outcome(saved)
	case len(p.existing) > 0 && p.existing[0].revision == notSnapshot:
		result.objection, result.hint = p.file+" isn't replaced, because it isn't a snapshot", "delete it, or name another file"
	case len(p.existing) > 0 && saved.doubt != "":
		result.objection, result.hint = p.file+" isn't replaced, because the new backup may be worse", "see what to do with: `etcdops members`"
	case p.file != "":
		return outcome{name: p.file}
	}

	// A backup from the same second, at the same revision, is replaced by the new one.
	ours = slices.DeleteFunc(ours, func(b oldBackup) bool { return b.name == result.name })
	switch newest, _ := parseName(result.name, time.Time{}); {
	case keep == 0 || saved.isSplit: // the halves have the same ID
	case newest.mark != "":
		result.expired = slices.DeleteFunc(surplusMarked(newest, ours, keep), lost.isShownBy)
	case p.file == "":
		result.expired = surplus(ours, keep)
	}
	return result
}

// surplus returns the backups that a new unmarked one replaces. Marked backups don't count, so that they can't push the
// last good one out. older has the best first.
func surplus(older []oldBackup, keep int) (names []string) {
	kept := 1
	for _, b := range older {
		switch {
		case kept >= keep:
			names = append(names, b.name)
		case b.mark == "":
			kept++
		}
	}
	return names
}

// surplusMarked returns the backups that a new marked one replaces. The first of them is closest to the trouble, and the
// one with the highest revision may have writes that were lost later, so these stay. older has the best first.
func surplusMarked(newest oldBackup, older []oldBackup, keep int) (names []string) {
	older = slices.DeleteFunc(slices.Clone(older), func(b oldBackup) bool { return b.mark != newest.mark })
	byAge := slices.SortedFunc(slices.Values(older), compareTimes)
	for n, b := range byAge {
		isHighest := b.name == older[0].name && b.revision > newest.revision
		if isRecent := len(byAge)-n < keep; n > 0 && !isHighest && !isRecent {
			names = append(names, b.name)
		}
	}
	return names
}

// loss shows that the revision has gone back.
type loss struct {
	from oldBackup // the best backup from before
	to   oldBackup // the first one after it with a lower revision
}

// findLoss returns nil unless the cluster has had a lower revision since one of the backups at risk. A cluster that has
// lost its data catches up with new writes, so the backups that have seen the lower revision count too.
func findLoss(saved newBackup, atRisk, ours []oldBackup) *loss {
	byAge := slices.SortedFunc(slices.Values(ours), compareTimes)
	for _, b := range atRisk {
		isUndated := isAfterNow(b.time(), saved.began) // with a wrong time, it may well be from before
		for _, other := range byAge {
			if other.mark == behind && other.revision < b.revision && (isUndated || compareTimes(other, b) > 0) {
				return &loss{b, other}
			}
		}
		if saved.revision < b.revision {
			return &loss{b, oldBackup{name: saved.standardName(behind), revision: saved.revision}}
		}
	}
	return nil
}

// isShownBy reports whether the loss needs a file as its proof. l may be nil.
func (l *loss) isShownBy(name string) bool {
	return l != nil && (name == l.from.name || name == l.to.name)
}

func (l *loss) outcome(saved newBackup) outcome {
	before := l.from.name
	if l.from.cluster != "" {
		before += " and all older backups"
	}

	// Other marked backups may also show the loss, or be ahead of the data that comes back.
	return outcome{
		name:      saved.standardName(behind),
		objection: fmt.Sprintf("the revision has gone back from %d in %s to %d in %s", l.from.revision, l.from.name, l.to.revision, l.to.name),
		hint: prose.F("if the data is lost, see `etcdops help restore`, or accept the loss: move %s away. "+
			"Once the data is back, move %s and this cluster's other %s.db files away", before, l.to.name, behind),
	}
}

// time returns when a backup was saved.
func (b oldBackup) time() time.Time { return cmp.Or(b.began, b.written) }

// compareTimes prefers the times in the names, which a copy doesn't change.
func compareTimes(a, b oldBackup) int {
	if a.began.IsZero() || b.began.IsZero() {
		return a.written.Compare(b.written)
	}
	return cmp.Or(a.began.Compare(b.began), a.written.Compare(b.written))
}

func isAfterNow(t, now time.Time) bool { return t.After(now.Add(clockSkew)) }

// standardName returns the name of a backup in a directory. A doubt replaces the mark, because the member may only lag.
func (b newBackup) standardName(mark string) string {
	if b.doubt != "" {
		mark = doubtful
	}
	return fmt.Sprintf("etcd-%s-%s-%d%s.db", b.cluster, b.began.UTC().Format(timeInName), b.revision, mark)
}

const timeInName = "20060102T150405Z"

var standardName = regexp.MustCompile(`^etcd-([0-9a-f]+)-(\d{8}T\d{6}Z)-(\d{1,18})(` + doubtful + `|` + behind + `)?\.db$`)

// parseName reads a standard name.
func parseName(name string, written time.Time) (_ oldBackup, isStandard bool) {
	match := standardName.FindStringSubmatch(name)
	if match == nil {
		return oldBackup{}, false
	}
	began, _ := time.Parse(timeInName, match[2])      // with a date that doesn't exist, the file's own time counts
	revision, _ := strconv.ParseInt(match[3], 10, 64) // the pattern only lets numbers pass
	return oldBackup{name: name, written: written, revision: revision, began: began, cluster: match[1], mark: match[4]}, true
}
