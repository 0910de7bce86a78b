package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcdops/commands/control"
	"etcdops/promote"
)

// TestUpdateStopped checks that an update only changes the journal if nothing is against it.
func TestUpdateStopped(t *testing.T) {
	const plan = `{"name":"m2","peer_urls":["http://192.0.2.2:2380"],"advertise_client_urls":["http://192.0.2.2:2379"],"binary":{"path":"/bin/true"}}`
	const flag = "--max-wals=9"
	for name, test := range map[string]struct {
		member                       string
		isDryRun, isLocked, isStored bool
	}{
		"accepted":              {isStored: true},
		"dry run":               {isDryRun: true},
		"refused":               {member: "another"},
		"an agent has the lock": {isLocked: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := &startCase{t: t, dir: t.TempDir()}
			writeJournal(t, c.dir, plan, "finish done")
			if test.isLocked {
				locked(c)
			}

			request := promote.Request{Update: true, Name: test.member, EtcdFlags: []string{flag}}
			answer, err := UpdateStopped(t.Context(), c.dir, control.ChangeRequest{Request: request, DryRun: test.isDryRun})

			journal, readErr := os.ReadFile(filepath.Join(c.dir, journalFile))
			must(t, readErr)
			if got := strings.Contains(string(journal), flag); got != test.isStored {
				t.Errorf("stored: %t, want %t; the answer is %+v, %v", got, test.isStored, answer, err)
			}
		})
	}
}
