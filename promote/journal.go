package promote

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote/etcd"
)

const (
	journalName = "promotion.journal"
	// journalSpace is the disk space reserved for the journal, in bytes, so that a promotion can be
	// undone when the disk is full. An entry takes a few hundred bytes.
	journalSpace = 16 << 10
)

// The steps of a promotion, in order.
const (
	StepAdd      = "add"       // the new member is added to the cluster as a learner
	StepStart    = "start"     // etcd starts beside the proxy or, with 3.4, after the proxy has stopped
	StepCatchUp  = "catch-up"  // the learner catches up and becomes a voter
	StepHandOver = "hand-over" // clients connect to etcd instead of the proxy
	StepFinish   = "finish"    // the proxy's last requests finish, and its directory is deleted
	stepUndo     = "undo"      // the undo of a promotion; after StepHandOver, its events record a demotion
	stepUpdate   = "update"    // its entry contains a plan that replaces the earlier one
)

// DescribeStep says what a step does, for operators. The journal and JSON contain the names.
func DescribeStep(name string) string {
	return cmp.Or(stepTexts[name], name)
}

var stepTexts = map[string]string{
	StepAdd:      "add the member",
	StepStart:    "start etcd",
	StepCatchUp:  "copy the data and become a voter",
	StepHandOver: "move the clients to etcd",
	StepFinish:   "stop the proxy and clean up",
}

// Events in the journal.
const (
	eventBegin   = "begin"
	eventDone    = "done"
	eventRemoved = "removed" // the member has been removed from the cluster
	eventRevoked = "revoked" // the undo or demotion has stopped, and the member stays
)

// journal records a promotion in the data directory, so that it can be continued or undone after a
// crash. It determines the phase. It contains the plan, and an entry before and after each step, but no
// passwords. Each entry is synced to disk.
type journal struct {
	Plan           Plan            // the plan as this process uses it: see Promoter.effectivePlan
	stored         Plan            // the plan as the next process will read it
	MemberID       member.MemberID // 0 until the member has been added
	InitialCluster string          // the value for etcd's --initial-cluster; empty until the member has been added

	data    *datadir.Dir // the data directory
	dir     *datadir.Dir // the directory StateDir in data
	name    string       // the file's name in dir
	file    *os.File
	end     int64 // offset after the last complete line
	writing bool
	entries []entry

	isFormat1 bool    // the file has yet to be converted
	staged    *Staged // set if a journal of format 1 records nothing but a staged member
}

type entry struct {
	Time  time.Time `json:"time"`
	Step  string    `json:"step"`
	Event string    `json:"event"`

	MemberID       member.MemberID `json:"member_id,omitempty"`
	InitialCluster string          `json:"initial_cluster,omitempty"`
	Plan           *Plan           `json:"plan,omitempty"`
}

// openJournal opens the journal in a data directory. The error is fs.ErrNotExist if there is no
// promotion.
func openJournal(dataDir string) (*journal, error) {
	j, err := openJournalFile(dataDir, journalName)
	if errors.Is(err, fs.ErrNotExist) {
		return openDone(dataDir)
	}
	return j, err
}

func openJournalFile(dataDir, name string) (*journal, error) {
	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir))
	if err != nil {
		return nil, err
	}
	j := &journal{dir: dir, name: name}
	if j.data, err = datadir.Open(dataDir); err == nil {
		j.file, err = dir.OpenFile(name, os.O_RDWR)
	}
	if err == nil {
		err = j.read()
	} else if errors.Is(err, fs.ErrPermission) && j.data != nil { // root wrote format 1 for the user of a service
		if j.file, _ = dir.OpenFile(name, os.O_RDONLY); j.file != nil && j.read() == nil && j.isFormat1 {
			err = nil
		}
	}
	if err != nil {
		j.close()
		return nil, fmt.Errorf("read the journal: %w", err)
	}
	return j, nil
}

func createJournal(plan *Plan) (*journal, error) {
	line, err := json.Marshal(plan)
	if err != nil {
		return nil, err
	}
	dir, err := datadir.Make(filepath.Join(plan.DataDir, datadir.StateDir), 0o700)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if err := dir.WriteFile(journalName, append(line, '\n'), 0o600); err != nil {
		return nil, fmt.Errorf("write the journal: %w", err)
	}
	return openJournal(plan.DataDir)
}

// read reads all entries. It ignores an incomplete last line, because the process crashed before it
// acted on that entry. read doesn't change the file, to which another process may be writing.
func (j *journal) read() error {
	text, err := datadir.ReadAll(j.file)
	if err != nil {
		return err
	}

	j.end = int64(bytes.LastIndexByte(text, '\n') + 1)
	plan, entries, found := bytes.Cut(text[:j.end], []byte("\n"))
	if !found {
		return errors.New("it has no plan")
	}
	if err := json.Unmarshal(plan, &j.Plan); err != nil {
		return fmt.Errorf("plan: %w", err)
	}

	for line := range bytes.Lines(entries) {
		var e entry
		if err := json.Unmarshal(line, &e); err != nil {
			return fmt.Errorf("entry %d: %w", len(j.entries)+1, err)
		}
		j.entries = append(j.entries, e)
		if e.MemberID != 0 {
			j.MemberID, j.InitialCluster = e.MemberID, e.InitialCluster
		}
		if e.Plan != nil {
			j.Plan = *e.Plan
		}
	}

	err = j.translate(plan, entries)
	j.stored = j.Plan
	return err
}

func (j *journal) write(step, event string) error { return j.append(entry{Step: step, Event: event}) }

// store replaces the stored plan.
func (j *journal) store(plan Plan) error {
	err := j.append(entry{Step: stepUpdate, Event: eventDone, Plan: &plan})
	if err == nil {
		j.stored = plan
	}
	return err
}

func (j *journal) append(e entry) error {
	e.Time, e.MemberID, e.InitialCluster = time.Now(), j.MemberID, j.InitialCluster
	line, err := json.Marshal(e)
	if err == nil && j.isFormat1 {
		err = j.convert()
	}
	if err == nil && !j.writing {
		err = j.file.Truncate(j.end)
		_ = fileutil.Preallocate(j.file, journalSpace, false) // not all file systems support this
		j.writing = err == nil
	}
	if err == nil {
		_, err = j.file.WriteAt(append(line, '\n'), j.end)
	}
	if err == nil {
		err = j.file.Sync()
	}
	if err != nil {
		j.writing = false // the line may be incomplete
		return fmt.Errorf("write the journal: %w", err)
	}

	j.end += int64(len(line)) + 1
	j.entries = append(j.entries, e)
	return nil
}

func (j *journal) has(step, event string) bool {
	return slices.ContainsFunc(j.entries, func(e entry) bool { return e.Step == step && e.Event == event })
}

// timeOf returns when an entry was written, or the zero time.
func (j *journal) timeOf(step, event string) time.Time {
	for _, e := range j.entries {
		if e.Step == step && e.Event == event {
			return e.Time
		}
	}
	return time.Time{}
}

// steps returns the completed and the remaining steps of the promotion.
func (j *journal) steps() (done, left []string) {
	for _, step := range promotionSteps {
		if j.has(step.name, eventDone) {
			done = append(done, step.name)
		} else {
			left = append(left, step.name)
		}
	}
	return done, left
}

// tryLock returns datadir.ErrLocked if an etcd process uses the data directory.
func (j *journal) tryLock() error {
	if _, err := j.data.Lstat(etcd.Database); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := j.data.Lock(etcd.Database)
	if lock != nil {
		_ = lock.Close()
	}
	return err
}

// delete deletes the journal and etcd's TLS files. After that, the process is an ordinary proxy again.
func (j *journal) delete() error {
	for _, name := range []string{copyName(caFlags[0]), copyName(caFlags[1]), gatewayPair, gatewayCAs} {
		_ = j.dir.Remove(name) // a file that is left does no harm
	}
	if err := errors.Join(j.dir.Remove(j.name), j.dir.Sync()); err != nil {
		return fmt.Errorf("delete the journal: %w", err)
	}
	j.close()
	return nil
}

// close closes the files. The phase doesn't change.
func (j *journal) close() {
	_ = j.file.Close() // nil is allowed
	if j.data != nil {
		_ = j.data.Close()
	}
	_ = j.dir.Close()
}
