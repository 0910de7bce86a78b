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
	name     string
	revision int64 // 0 if it is no snapshot, or is damaged
}

// outcome says what to do with the files.
type outcome struct {
	name    string   // that of the new backup
	expired []string // the backups to delete

	objection string // why the command fails, although it has saved the backup; "" if it doesn't
	hint      prose.Text
}

// decide never lets a worse backup replace a better one. file is the name that the operator has chosen, and older then
// has that file if it exists. Otherwise, older has the cluster's backups, of which keep says how many remain; 0 = all.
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

	// The new backup counts as one. A second one in the same second, at the same revision, has the same name.
	result := outcome{name: name}
	older = slices.DeleteFunc(older, func(b oldBackup) bool { return b.name == name })
	for _, b := range older[min(keep-1, len(older)):] {
		result.expired = append(result.expired, b.name)
	}
	return result
}

// standardName returns the name of a backup in a directory. These names are stored, so namePattern must always match them.
func (b newBackup) standardName() string {
	return fmt.Sprintf("etcd-%s-%s-%d.db", b.cluster, b.began.UTC().Format("20060102T150405Z"), b.revision)
}

var namePattern = regexp.MustCompile(`^etcd-([0-9a-f]+)-\d{8}T\d{6}Z-(\d{1,18})\.db$`)

// parseName reports whether a name is that of one of a cluster's backups.
func parseName(name string, cluster member.ClusterID) (_ oldBackup, isOurs bool) {
	match := namePattern.FindStringSubmatch(name)
	if match == nil || match[1] != cluster.String() {
		return oldBackup{}, false
	}
	revision, _ := strconv.ParseInt(match[2], 10, 64) // the pattern only lets numbers pass
	return oldBackup{name, revision}, true
}
