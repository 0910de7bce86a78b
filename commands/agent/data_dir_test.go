package agent

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/scripts/testkit/fake"
	"etcdops/scripts/testkit/wait"
)

const (
	ourCluster, otherCluster = 0xc1, 0xc2
	// The fake cluster only lists the first of these members.
	listedMember, removedMember = 1, 2

	peerAddress, clientAddress = "127.0.0.1:1", "127.0.0.1:2"

	journalFile = "etcdops/promotion.journal"
	logFile     = "member/wal/0.wal"
)

// startCase is the situation in which an agent opens a member's data directory. Unless a test changes it, the
// member was promoted and then removed, the cluster is healthy, and --discard-data is set.
type startCase struct {
	t        *testing.T
	dir      string
	settings config.Values
	removal  removal

	voter       *fake.Member
	peerCluster uint64 // the cluster that answers at the voter's peer URL
	peerMember  uint64 // the only member in the list there
}

// TestDiscardData checks that --discard-data only deletes the data of a member whose removal is certain.
func TestDiscardData(t *testing.T) {
	const kept, deleted, setAside = "member", "", "member.0000000000000002"
	type changes = []func(*startCase)
	for name, test := range map[string]struct {
		changes   changes
		wantDirs  string
		isRefused bool
	}{
		"removed":                            {nil, deleted, false},
		"without the flag":                   {changes{withoutFlag}, kept, false},
		"still a member":                     {changes{stillListed}, kept, false},
		"only missing from an outdated list": {changes{stillListed, outdatedList}, kept, false},
		"no quorum":                          {changes{withoutQuorum}, kept, false},
		"no quorum, and etcd hasn't said it": {changes{withoutQuorum, etcdSays(unconfirmed)}, kept, false},
		"no quorum, but etcd has said it":    {changes{withoutQuorum, etcdSays(confirmed)}, deleted, false},
		"damaged log":                        {changes{damaged(logFile), etcdSays(confirmed)}, kept, true},
		"damaged journal":                    {changes{damaged(journalFile)}, kept, true},
		"can't be renamed":                   {changes{withOlderCopy}, kept + " " + setAside, true},
		"the etcd of 0.1.0 still runs":       {changes{runOutside}, kept, true},
		"during a demotion":                  {changes{leaving}, kept, false},
		"another cluster at the client URL":  {changes{otherClusterForClients}, kept, false},

		"restored":                          {changes{restored}, kept, false},
		"restored, without the flag":        {changes{restored, withOtherClusterID, withoutFlag}, kept, false},
		"restored, but an agent still runs": {changes{restored, withOtherClusterID, locked}, kept, true},

		"not promoted":                   {changes{notPromoted}, deleted, false},
		"not promoted, without the flag": {changes{notPromoted, withoutFlag}, kept, true},
		"not promoted, still a member":   {changes{notPromoted, stillListed}, kept, true},
		"not promoted, no quorum":        {changes{notPromoted, withoutQuorum}, kept, true},
		"not promoted, restored":         {changes{notPromoted, restored, withOtherClusterID}, kept, true},
		"not promoted, unreadable log":   {changes{notPromoted, withUnreadableLog}, kept, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newStartCase(t)
				for _, change := range test.changes {
					change(c)
				}

				err := c.open()

				if dirs := c.memberDirs(); dirs != test.wantDirs || (err != nil) != test.isRefused {
					t.Errorf("got the directories %q and the error %v; want %q, refused: %t", dirs, err, test.wantDirs, test.isRefused)
				}
				if c.phase() == promote.PhaseLeft {
					t.Error("the member was demoted")
				}
			})
		})
	}
}

func withoutFlag(c *startCase)            { delete(c.settings, "discard-data") }
func withOtherClusterID(c *startCase)     { c.settings["cluster-id"] = config.Value{Text: "c2"} }
func stillListed(c *startCase)            { writeLog(c.t, filepath.Join(c.dir, logFile), listedMember) }
func outdatedList(c *startCase)           { c.peerMember = 9 }
func otherClusterForClients(c *startCase) { c.voter = fake.Leader(otherCluster) }
func restored(c *startCase)               { c.voter, c.peerCluster = fake.Leader(otherCluster), otherCluster }

func notPromoted(c *startCase) {
	must(c.t, os.Remove(filepath.Join(c.dir, journalFile)))
}

func leaving(c *startCase) {
	writeJournal(c.t, c.dir, "{}", "finish done", "undo begin")
}

func withoutQuorum(c *startCase) {
	c.voter.Read = func(context.Context) error { return rpctypes.ErrGRPCNoLeader }
}

func etcdSays(r removal) func(*startCase) {
	return func(c *startCase) { c.removal = r }
}

func damaged(file string) func(*startCase) {
	return func(c *startCase) { writeFile(c.t, filepath.Join(c.dir, file), "nonsense\n") }
}

// withUnreadableLog puts a file in the place of the log's directory, because root can read any directory.
func withUnreadableLog(c *startCase) {
	dir := filepath.Join(c.dir, filepath.Dir(logFile))
	must(c.t, os.RemoveAll(dir))
	writeFile(c.t, dir, "")
}

func withOlderCopy(c *startCase) {
	writeFile(c.t, filepath.Join(c.dir, "member.0000000000000002/snap/db"), "")
}

// runOutside takes the database's lock, like an etcd that release 0.1.0 has started.
func runOutside(c *startCase) {
	writeJournal(c.t, c.dir, `{"outside":{}}`, "start begin", "finish done")
	writeFile(c.t, filepath.Join(c.dir, etcd.Database), "")

	dir, err := datadir.Open(c.dir)
	must(c.t, err)
	defer dir.Close()
	lock, err := dir.Lock(etcd.Database)
	must(c.t, err)
	c.t.Cleanup(func() { lock.Close() })
}

func locked(c *startCase) {
	lock, err := datadir.Lock(c.dir)
	must(c.t, err)
	c.t.Cleanup(func() { lock.Close() })
}

// If the service has got another --wal-dir since the promotion, the files there aren't the removed member's.
func TestDiscardDataDeletesTheMembersOwnLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, own, other := newStartCase(t), t.TempDir(), t.TempDir()
		writeJournal(t, c.dir, fmt.Sprintf(`{"wal_dir":%q}`, own), "finish done")
		writeLog(t, filepath.Join(own, "0.wal"), removedMember)
		writeFile(t, filepath.Join(own, "notes"), "")
		writeFile(t, filepath.Join(other, "notes.tmp"), "")
		c.settings["wal-dir"] = config.Value{Text: other}

		must(t, c.open())

		for path, want := range map[string]bool{own + "/0.wal": false, own + "/notes": true, other + "/notes.tmp": true} {
			if got := datadir.Exists(path); got != want {
				t.Errorf("%s exists: %t, want %t", path, got, want)
			}
		}
	})
}

// The journal alone says that a member was left out of a restore, so after a crash, the next start continues its demotion.
func TestLeftBehindMemberIsDemoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStartCase(t)
		restored(c)
		withOtherClusterID(c)

		must(t, c.open())

		if phase, dirs := c.phase(), c.memberDirs(); phase != promote.PhaseLeft || dirs != "member" {
			t.Errorf("got the phase %s and the directories %q", phase, dirs)
		}
	})
}

// The journal of a promotion that 0.1.0 has finished says nothing about the data of another member.
func TestFinishedJournalOfAnotherMember(t *testing.T) {
	journal, err := os.ReadFile("../../testdata/data-dirs/ba54547/etcdops/promotion-done-20261225T233416Z.journal")
	must(t, err)
	c := newStartCase(t)
	notPromoted(c)
	writeFile(t, filepath.Join(c.dir, "etcdops/promotion-done-1.journal"), string(journal))

	state, _, err := promote.ReadState(c.dir)

	if err != nil || state.Phase != promote.PhaseProxy {
		t.Errorf("got phase %s, %v; want %s", state.Phase, err, promote.PhaseProxy)
	}
}

// If the cluster can't be asked, the member's etcd finds out about a removal. Any other failure of etcd proves nothing.
func TestDiscardDataKeepsTheDataOfAFailingMember(t *testing.T) {
	c := newStartCase(t)
	writeJournal(t, c.dir, `{"binary":{"path":"/bin/sh","args":["-c","echo panic: invalid database >&2; exit 2"]}}`, "finish done")
	c.settings["initial-cluster"] = config.Value{Text: "m1=" + reserve(t)}
	c.settings["listen-client-urls"] = config.Value{Text: reserve(t)}
	conf, err := c.settings.Parse()
	must(t, err)

	done := make(chan error, 1)
	go func() { done <- Run(t.Context(), quietEnv(t), conf) }()
	wait.Until(t, "the agent has given up, or the data is gone", func() bool { return len(done) > 0 || c.memberDirs() == "" })

	if dirs := c.memberDirs(); dirs != "member" {
		t.Fatalf("got the directories %q", dirs)
	}
	if err := <-done; !errors.As(err, new(*etcd.ExitError)) {
		t.Errorf("got %v, want etcd's exit", err)
	}
}

func newStartCase(t *testing.T) *startCase {
	c := &startCase{t: t, dir: t.TempDir(), voter: fake.Leader(ourCluster)}
	c.settings = config.Values{"data-dir": {Text: c.dir}, "initial-cluster": {Text: "m1=http://" + peerAddress}, "discard-data": {Text: "true"}}
	writeJournal(t, c.dir, "{}", "finish done")
	writeLog(t, filepath.Join(c.dir, logFile), removedMember)
	return c
}

// open starts the cluster, and takes the agent's first step.
func (c *startCase) open() error {
	c.voter.Advertised = []string{"http://" + clientAddress}
	c.voter.Serve(c.t, clientAddress)
	c.servePeer()

	conf, err := c.settings.Parse()
	must(c.t, err)
	a := newAgent(c.t.Context(), quietEnv(c.t), conf, nil)
	a.ctx, a.removal = c.t.Context(), c.removal
	defer a.promoter.CloseJournal()
	return a.openDataDir()
}

// servePeer answers at the voter's peer URL. Like etcd, it needs no quorum for that.
func (c *startCase) servePeer() {
	listener := bufconn.Listen(4 << 10)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", fmt.Sprintf("%x", cmp.Or(c.peerCluster, ourCluster)))
		fmt.Fprintf(w, `[{"id":%d,"name":"m1","peerURLs":["http://%s"],"clientURLs":["http://%s"]}]`, cmp.Or(c.peerMember, listedMember), peerAddress, clientAddress)
	})}
	go server.Serve(listener)
	c.t.Cleanup(func() { server.Close() })
	fake.DialPipes(c.t, map[string]func(context.Context) (net.Conn, error){peerAddress: listener.DialContext})
}

// phase returns the phase in which the next process would start, or "" if the journal can't be read.
func (c *startCase) phase() promote.Phase {
	state, _, _ := promote.ReadState(c.dir)
	return state.Phase
}

// memberDirs returns the names of the directories with a member's data.
func (c *startCase) memberDirs() string {
	names, _ := filepath.Glob(filepath.Join(c.dir, "member*"))
	return strings.ReplaceAll(strings.Join(names, " "), c.dir+"/", "")
}

func quietEnv(t *testing.T) Env {
	return Env{Console: &console.Console{Stderr: io.Discard}, RunDir: t.TempDir(), Journaled: io.Discard}
}

// writeJournal writes a promotion's journal. Each entry is "STEP EVENT".
func writeJournal(t *testing.T, dataDir, plan string, entries ...string) {
	t.Helper()
	text := plan + "\n"
	for _, entry := range entries {
		step, event, _ := strings.Cut(entry, " ")
		text += fmt.Sprintf(`{"step":%q,"event":%q,"member_id":"%016x"}`+"\n", step, event, removedMember)
	}
	writeFile(t, filepath.Join(dataDir, journalFile), text)
}

// writeLog writes a log that only has the record with the IDs. wal.Create would allocate 64 MB.
func writeLog(t *testing.T, path string, id uint64) {
	t.Helper()
	ids, err := proto.Marshal(&pb.Metadata{NodeID: &id, ClusterID: new(uint64(ourCluster))})
	must(t, err)
	record, err := proto.Marshal(&walpb.Record{Type: new(wal.MetadataType), Crc: new(crc32.Checksum(ids, crc32.MakeTable(crc32.Castagnoli))), Data: ids})
	must(t, err)
	writeFile(t, path, string(binary.LittleEndian.AppendUint64(nil, uint64(len(record))))+string(record))
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
