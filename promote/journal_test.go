package promote

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
)

func newJournal(t *testing.T) *journal {
	t.Helper()
	j, err := createJournal(&Plan{Request: Request{Name: "m4"}, DataDir: t.TempDir(), Stamp: "now"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.close)
	return j
}

func reopen(t *testing.T, j *journal) *journal {
	t.Helper()
	j, err := openJournal(j.Plan.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.close)
	return j
}

// TestJournalDeterminesThePhase reads the journal after each entry of a promotion, like a process
// that starts at that moment.
func TestJournalDeterminesThePhase(t *testing.T) {
	j := newJournal(t)
	for _, test := range []struct {
		step, event string
		phase       Phase
		memberID    member.MemberID
		done        int
	}{
		{StepAdd, eventBegin, PhasePlanned, 0, 0},
		{StepAdd, eventDone, PhasePlanned, 0xb9, 1},
		{stepUndo, eventBegin, PhaseCancelling, 0xb9, 1},
		{stepUndo, eventRevoked, PhasePlanned, 0xb9, 1},
		{StepCatchUp, eventDone, PhaseVoter, 0xb9, 2},
		{StepHandOver, eventDone, PhaseFinishing, 0xb9, 3},
	} {
		j.MemberID = test.memberID
		if err := j.write(test.step, test.event); err != nil {
			t.Fatal(err)
		}
		now := reopen(t, j)
		done, left := now.steps()
		if now.Plan.Name != "m4" || now.phase() != test.phase || now.MemberID != test.memberID || len(done) != test.done || len(done)+len(left) != len(promotionSteps) {
			t.Errorf("after %s %s: %+v", test.step, test.event, now)
		}
	}
	if err := j.delete(); err != nil {
		t.Fatal(err)
	}
	if _, err := openJournal(j.Plan.DataDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

func TestIncompleteJournal(t *testing.T) {
	j := newJournal(t)
	path := filepath.Join(j.Plan.DataDir, datadir.StateDir, journalName)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteString(`{"step":"add","event":"beg` + strings.Repeat("x", 500)); err != nil {
		t.Fatal(err)
	}
	now := reopen(t, j)
	if now.has(StepAdd, eventBegin) {
		t.Error("an incomplete entry was read")
	}
	if err := now.write(StepAdd, eventBegin); err != nil {
		t.Fatal(err)
	}
	if now = reopen(t, j); !now.has(StepAdd, eventBegin) || len(now.entries) != 1 {
		t.Errorf("got %+v", now.entries)
	}
}

func TestHugeFiles(t *testing.T) {
	for _, name := range []string{journalName, "promotion-done-1.journal", stagedName} {
		dataDir := t.TempDir()
		path := filepath.Join(dataDir, datadir.StateDir, name)
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("{}\n"), 0o600), os.Truncate(path, 2<<30)); err != nil {
			t.Fatal(err)
		}
		if _, _, err := ReadState(dataDir); !errors.Is(err, datadir.ErrTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestInvalidJournal(t *testing.T) {
	for name, content := range map[string]string{
		"empty": "", "no plan": "x\n", "half a plan": `{"name":"m4"`, "nonsense": "{}\nx\n",
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(t)
			if err := os.WriteFile(filepath.Join(j.Plan.DataDir, datadir.StateDir, journalName), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := openJournal(j.Plan.DataDir); err == nil || errors.Is(err, os.ErrNotExist) {
				t.Errorf("got %v", err)
			}
		})
	}
}
