package promote

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// history is the entries of a journal, each as "STEP EVENT". Its methods answer as release 0.2.0 does,
// which has no phases.
type history []string

func (h history) has(entry string) bool { return slices.Contains(h, entry) }
func (h history) isMember() bool        { return h.has("hand-over done") && !h.undoing() }
func (h history) demoting() bool        { return h.has("hand-over done") && h.undoing() }

func (h history) undoing() bool {
	return slices.ContainsFunc(h[h.lastIndex("undo revoked")+1:], func(entry string) bool { return strings.HasPrefix(entry, "undo ") })
}

func (h history) lastIndex(entry string) int {
	for i, other := range slices.Backward(h) {
		if other == entry {
			return i
		}
	}
	return -1
}

func (h history) rules() (r phaseRules) {
	removed := h.has("undo removed")
	if !h.isMember() {
		r.runs |= proxyPart
	}
	if h.has("start begin") && !removed {
		r.runs |= etcdPart
	}
	switch {
	case h.demoting() && removed:
		r.onContinue, r.onAbort = demotes, demotes
	case h.demoting():
		r.onContinue, r.onAbort = demotes, keepsMember
	case h.undoing():
		r.onContinue, r.onAbort = undoes, undoes
	case h.has("finish done"):
		r.onContinue, r.onAbort = refuses, keepsMember
	case h.isMember():
		r.onContinue, r.onAbort = promotes, refuses
	default:
		r.onContinue, r.onAbort = promotes, undoes
	}
	if removed || !h.undoing() && h.has("catch-up done") && !h.has("finish done") {
		r.onRestart = r.onContinue
	}
	switch {
	case h.isMember():
		r.onExit = endsProcess
	case removed || !h.has("catch-up begin"):
	case h.has("catch-up done") || h.undoing():
		r.onExit = restarts
	default:
		r.onExit = restartsOrUndoes
	}
	return r
}

var promotionEntries = history{
	"add begin", "add done", "start begin", "start done", "catch-up begin", "catch-up done",
	"hand-over begin", "hand-over done", "finish begin", "finish done",
}

// walk visits h and every journal that can follow from it. An undo or a demotion can be revoked again and
// again, so the argument revokes limits that.
func (h history) walk(revokes int, visit func(history)) {
	visit(h)
	then := func(entry string) history { return append(slices.Clone(h), entry) }
	switch {
	case h.has("undo removed"): // the journal is deleted next
	case h.undoing():
		then("undo removed").walk(revokes, visit)
		if revokes > 0 {
			then("undo revoked").walk(revokes-1, visit)
		}
	default:
		if i := slices.IndexFunc(promotionEntries, func(entry string) bool { return !h.has(entry) }); i >= 0 {
			then(promotionEntries[i]).walk(revokes, visit)
		}
		if !h.has("hand-over done") || h.has("finish done") {
			then("undo begin").walk(revokes, visit)
		}
	}
}

// TestPhaseOfEveryJournal checks that each journal means what it meant in the last release.
func TestPhaseOfEveryJournal(t *testing.T) {
	seen, count := map[Phase]bool{(*journal)(nil).phase(): true}, 0
	history{}.walk(3, func(h history) {
		j := &journal{}
		for _, text := range h {
			step, event, _ := strings.Cut(text, " ")
			j.entries = append(j.entries, entry{Step: step, Event: event})
		}
		phase, want := j.phase(), h.rules()
		if phase == PhaseUndoing && !h.has("catch-up begin") {
			want.onExit = restarts // the only difference: somebody may have made this learner a voter, too
		}
		if got := phases[phase]; got != want {
			t.Errorf("%q is %s: got %+v, want %+v", h, phase, got, want)
		}
		got := fmt.Sprint(phase.IsMember(), phase.IsDemotion(), phase.IsUndo() || phase.IsDemotion())
		if want := fmt.Sprint(h.isMember(), h.demoting(), h.undoing()); got != want {
			t.Errorf("%q is %s: member, demoting and undoing are %s, want %s", h, phase, got, want)
		}
		seen[phase] = true
		count++
	})
	if len(seen) != len(phases) {
		t.Errorf("%d journals only reach %v", count, seen)
	}
	t.Logf("%d journals", count)
}

// TestDesignHasTheTable checks the table of phases in docs/design.md.
func TestDesignHasTheTable(t *testing.T) {
	text, err := os.ReadFile("../docs/design.md")
	if err != nil {
		t.Fatal(err)
	}
	runs := map[parts]string{proxyPart: "proxy", etcdPart: "etcd", proxyPart | etcdPart: "proxy, etcd"}
	does := map[action]string{waits: "waits", refuses: "refuses", promotes: "promotes", undoes: "undoes", demotes: "demotes", keepsMember: "keeps the member"}
	exits := map[exitRule]string{staysDown: "stays down", restartsOrUndoes: "restarts or undoes", restarts: "restarts", endsProcess: "ends the process"}
	for phase, r := range phases {
		onExit := exits[r.onExit]
		if r.runs == proxyPart {
			onExit = "–"
		}
		row := fmt.Sprintf("| `%s` | %s | %s | %s | %s | %s |\n", phase, runs[r.runs], does[r.onRestart], does[r.onContinue], does[r.onAbort], onExit)
		if !strings.Contains(string(text), row) {
			t.Errorf("this row is missing: %s", row)
		}
	}
}
