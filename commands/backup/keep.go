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

// newBackup is a verified snapshot that has no name yet.
type newBackup struct {
	cluster  member.ClusterID
	began    time.Time
	revision int64
	doubt    string // see doubtAbout
}

// oldBackup is a file that the new backup may replace.
type oldBackup struct {
	name       string
	revision   int64 // 0 if it is no snapshot, or is damaged
	isDoubtful bool
}

// outcome says what to do with the files.
type outcome struct {
	name    string   // that of the new backup
	expired []string // the backups to delete

	objection string // why the command fails, although it has saved the backup; "" if it doesn't
	hint      prose.Text
}

// decide says what happens to the older backups, of which keep remain; 0 = all. If the operator has named a file, older
// has at most that one. Otherwise, file is "", and older has the cluster's backups in the directory.
func decide(saved newBackup, file string, older []oldBackup, keep int) outcome {
	slices.SortFunc(older, func(a, b oldBackup) int { // the best first
		return cmp.Or(cmp.Compare(b.revision, a.revision), cmp.Compare(b.name, a.name))
	})

	name := saved.standardName()
	switch {
	case len(older) > 0 && older[0].revision > saved.revision:
		return outcome{
			name:      name,
			objection: fmt.Sprintf("the new backup replaces nothing, because %s has a higher revision, %d", older[0].name, older[0].revision),
			hint:      "if the cluster has lost its data, see `etcdops help restore`; if its data is right, move the backups with a higher revision away",
		}
	case saved.doubt != "" && file != "" && len(older) > 0:
		return outcome{name: name, objection: file + " isn't replaced, because the new backup may be worse", hint: "see what to do with: `etcdops members`"}
	case saved.doubt != "", file != "", keep == 0:
		return outcome{name: cmp.Or(file, name)}
	}

	// Doubtful backups don't count, so that they can't push the last good one out.
	result, kept := outcome{name: name}, 1
	for _, b := range older {
		switch {
		case b.name == name: // it was saved in the same second, at the same revision
		case kept >= keep:
			result.expired = append(result.expired, b.name)
		case !b.isDoubtful:
			kept++
		}
	}
	return result
}

// standardName returns the name of a backup in a directory. These names are stored, so namePattern must always match them.
func (b newBackup) standardName() string {
	name := fmt.Sprintf("etcd-%s-%s-%d", b.cluster, b.began.UTC().Format("20060102T150405Z"), b.revision)
	if b.doubt != "" {
		name += "-doubtful"
	}
	return name + ".db"
}

var namePattern = regexp.MustCompile(`^etcd-([0-9a-f]+)-\d{8}T\d{6}Z-(\d{1,18})(-doubtful)?\.db$`)

// parseName reports whether a name is that of one of a cluster's backups.
func parseName(name string, cluster member.ClusterID) (_ oldBackup, isOurs bool) {
	match := namePattern.FindStringSubmatch(name)
	if match == nil || match[1] != cluster.String() {
		return oldBackup{}, false
	}
	revision, _ := strconv.ParseInt(match[2], 10, 64) // the pattern only lets numbers pass
	return oldBackup{name: name, revision: revision, isDoubtful: match[3] != ""}, true
}
