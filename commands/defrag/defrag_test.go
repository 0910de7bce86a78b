package defrag

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
)

// All etcds with the default peer URL have the same IDs, and advertise localhost. If the operator has named one
// elsewhere, this machine's must not be changed in its place.
func TestRefusesAnotherStockEtcd(t *testing.T) {
	const here, elsewhere, localProxy = "http://127.0.0.1:2379", "http://192.0.2.1:2379", "http://127.0.0.1:4001"
	members := rowsOf("fine")
	members[0].PeerURLs, members[0].ClientURLs, members[0].AnsweredAt = []string{"http://localhost:2380"}, []string{here}, here

	for name, test := range map[string]struct {
		named, behindProxy string
		isRefused          bool
	}{
		"this machine's":             {here, elsewhere, false},
		"another machine's":          {elsewhere, here, true},
		"a proxy for this machine's": {localProxy, here, false},
		"a proxy for another one":    {localProxy, elsewhere, true},
	} {
		runDir := t.TempDir()
		proxy := &fakeCluster{t: t, source: test.behindProxy, listener: localProxy}
		registration, err := json.Marshal(control.Named(proxy.serve()))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(runDir, "proxy.json"), registration, 0o600))

		env := &console.Console{Stdout: io.Discard, Stderr: io.Discard}
		env.SetColor(console.ColorNever)
		asked := &fakeCluster{t: t, members: members, source: test.named}
		target := targetIn(t, lookup.Finder{Console: env, Machine: lookup.Machine{RunDirs: []string{runDir}}}, asked.serve())

		err = Run(t.Context(), env, target, Options{Compact: true, AllowDowntime: true, DryRun: true})
		if (err != nil) != test.isRefused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
