package promote

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"etcdops/discover/datadir"
	"etcdops/promote/etcd"
)

// Format 1 is the journal of release 0.1.0. There, the command ran the promotion and started etcd in
// a unit or a session of its own: see outside.go. Such a journal is translated when it is read, and replaced
// before the first new entry is written.

// plan1 is the first line of a journal of format 1.
type plan1 struct {
	Steps    []string // only this format has them
	Voter    bool     // the member was added as a voter
	HandOver bool     `json:"hand_over"` // if false, the proxy was stopped before etcd started
	Members  []struct {
		ClientURLs []string `json:"client_urls"`
	}
	Proxy struct {
		Unit     string
		Settings map[string]string
	}
	Service struct {
		Binary struct {
			etcd.Binary
			Embedded bool
		}
		Flags     []string
		Variables []struct{ Name, Value string }
		Unit      string
		DropIn    bool `json:"drop_in"`
	}
}

// entry1 has the fields of an entry of format 1 that entry doesn't have.
type entry1 struct {
	At    time.Time
	Facts entry
}

// translate corrects the plan and the entries that read has parsed, if the journal has format 1.
func (j *journal) translate(plan, entries []byte) error {
	var old plan1
	if err := json.Unmarshal(plan, &old); err != nil || len(old.Steps) == 0 {
		return err
	}

	for i, line := range slices.Collect(bytes.Lines(entries)) {
		var e entry1
		if err := json.Unmarshal(line, &e); err != nil {
			return err
		}
		if !e.At.IsZero() { // 0.2.0 may have added entries of format 2
			j.entries[i].Time = e.At
		}
		if e.Facts.MemberID != 0 {
			j.MemberID, j.InitialCluster = e.Facts.MemberID, e.Facts.InitialCluster
		}
	}

	j.isFormat1 = true
	hasLog, _ := etcd.HasLog(j.data.Path(""), j.Plan.WALDir)
	j.translatePlan(&old, hasLog)

	// --stage env stopped before "aside". A log that exists before "start" belongs to the operator's own etcd.
	isWaiting := !j.has("aside", eventBegin) && !j.has(stepUndo, eventBegin) && !old.Voter
	if j.MemberID != 0 && !j.has(StepStart, eventBegin) && (isWaiting || hasLog) {
		var endpoints []string
		for _, m := range old.Members {
			endpoints = append(endpoints, m.ClientURLs...)
		}
		j.staged = newStaged(&j.Plan, j.MemberID, endpoints, old.Proxy.Settings)
		j.staged.file = j.name
	}

	j.translateEntries(old.HandOver)
	return nil
}

func (j *journal) translatePlan(old *plan1, hasLog bool) {
	plan, service := &j.Plan, &old.Service
	plan.Binary, plan.Etcd, plan.EtcdFlags = service.Binary.Binary, service.Binary.Path, service.Flags
	if service.Binary.Embedded {
		plan.Etcd = etcd.Embedded
	}
	plan.Outside = &Outside{Unit: service.Unit, DropIn: service.DropIn, ProxyUnit: old.Proxy.Unit, SharesPorts: old.HandOver}

	plan.Inherited = map[string]string{}
	for _, v := range service.Variables {
		switch name := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(v.Name, "ETCD_")), "_", "-"); {
		case name == listenPeerURLsFlag:
			plan.ListenPeerURLs = splitList(v.Value)
		case name == listenClientURLsFlag:
			plan.MoreClientURLs = splitList(v.Value)
		case name == clientURLsFlag:
			plan.AdvertiseClientURLs = splitList(v.Value)
		case !NotForMembers[name]: // a setting of the proxy, which the service may no longer have
			plan.Inherited[name] = v.Value
		}
	}

	// Format 1 doesn't say whether a failed join had left a directory behind.
	_, notRenamed := j.data.Lstat(plan.renamed(etcd.MemberDir))
	_, missing := j.data.Lstat(etcd.MemberDir)
	isLearners := j.has("aside", eventDone) && !j.has(stepUndo, "cleared") && !j.has(stepUndo, eventDone)
	plan.Leftover = notRenamed == nil || (missing == nil && !hasLog && !isLearners)
}

// translateEntries keeps the entries that begin a phase. An unfinished hand-over is repeated, because the
// etcd that was to get the clients isn't our child.
func (j *journal) translateEntries(sharesPorts bool) {
	isFinished := j.has(StepFinish, eventDone)
	var entries []entry
	for _, e := range j.entries {
		add := func(step string, events ...string) {
			for _, event := range events {
				entries = append(entries, entry{Time: e.Time, Step: step, Event: event, MemberID: j.MemberID, InitialCluster: j.InitialCluster})
			}
		}
		switch {
		case e.Step == "aside" && e.Event == eventBegin: // this step renamed the directories
			add(StepStart, eventBegin)
		case e.Step == stepUndo && (e.Event == "cleared" || e.Event == eventDone):
			add(stepUndo, eventRemoved)
		case e.Step == StepCatchUp && e.Event == eventDone && (isFinished || !sharesPorts):
			add(StepCatchUp, eventDone)
			add(StepHandOver, eventBegin, eventDone)
		case e.Step == StepFinish && isFinished, e.Step == StepStart && e.Event == eventDone,
			e.Step == StepAdd, e.Step == StepCatchUp, e.Step == stepUndo:
			add(e.Step, e.Event)
		}
	}
	j.entries = entries
}

// openDone opens the journal of the promotion with which 0.1.0 made the member whose data is in the
// directory. The error is fs.ErrNotExist if there is none.
func openDone(dataDir string) (*journal, error) {
	for _, name := range slices.Backward(datadir.DoneJournals(dataDir)) {
		j, err := openJournalFile(dataDir, name)
		if errors.Is(err, datadir.ErrTooLarge) {
			return nil, err
		} else if err != nil {
			continue
		}
		if id, _, err := etcd.ReadIDs(dataDir, j.Plan.WALDir); err == nil && id == j.MemberID {
			return j, nil
		}
		j.close()
	}
	return nil, fs.ErrNotExist
}

// convert replaces a journal of format 1 with its translation. The old file of a finished promotion is kept.
func (j *journal) convert() error {
	text, err := json.Marshal(j.stored)
	if err != nil {
		return err
	}
	for _, e := range j.entries {
		line, _ := json.Marshal(e) // can't fail: it was read as JSON
		text = slices.Concat(text, []byte("\n"), line)
	}
	if err := j.dir.WriteFile(journalName, append(text, '\n'), 0o600); err != nil {
		return err
	}

	file, err := j.dir.OpenFile(journalName, os.O_RDWR)
	if err != nil {
		return err
	}
	_ = j.file.Close()
	j.file, j.name = file, journalName
	j.end, j.isFormat1 = int64(len(text))+1, false
	return nil
}
