package defrag

import (
	"io"
	"testing"

	"etcdops/commands/console"
	"etcdops/commands/lookup"
)

// All etcds with the default peer URL have the same IDs, and advertise localhost. If the operator has named one
// elsewhere, this machine's must not be changed in its place.
func TestRefusesAnotherStockEtcd(t *testing.T) {
	const here, elsewhere, tunnel = "http://127.0.0.1:2379", "http://192.0.2.1:2379", "http://127.0.0.1:4001"
	members := rowsOf("fine")
	members[0].PeerURLs, members[0].ClientURLs, members[0].AnsweredAt = []string{"http://localhost:2380"}, []string{here}, here

	for named, isRefused := range map[string]bool{here: false, elsewhere: true, tunnel: true} {
		env := &console.Console{Stdout: io.Discard, Stderr: io.Discard}
		env.SetColor(console.ColorNever)
		asked := &fakeCluster{t: t, members: members, source: named}
		target := targetIn(t, lookup.Finder{Console: env}, asked.serve())

		err := Run(t.Context(), env, target, Options{Compact: true, AllowDowntime: true, DryRun: true})
		if (err != nil) != isRefused {
			t.Errorf("%s: got %v", named, err)
		}
	}
}
