package promote

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"etcdops/discover/datadir"
	"etcdops/promote/etcd"
)

const (
	handedOver = "ba54547/etcdops/promotion-done-20261225T233416Z.journal"
	stopped    = "ba54547/etcdops/promotion-done-20261225T233429Z.journal" // with other client URLs, so without a hand-over
	undone     = "ba54547/etcdops/promotion-undone-20261225T233446Z.journal"
	updated    = "96824d5e-updated.journal"

	// promotedOpen has a name in its peer URL, and kept the proxy's http://localhost:2379 in a cluster that requires certificates.
	promotedOpen = "598bb7ab-open.journal"
)

// cutJournal returns a data directory with the plan and the first n entries of a journal that a release wrote.
func cutJournal(t *testing.T, name string, n int, replace ...string) (dataDir string, isWhole bool) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../testdata/data-dirs", name))
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Collect(strings.Lines(strings.NewReplacer(replace...).Replace(string(text))))
	dataDir = t.TempDir()
	put(t, filepath.Join(dataDir, datadir.StateDir, journalName), strings.Join(lines[:n+1], ""))
	return dataDir, n+1 == len(lines)
}

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func openDir(t *testing.T, dataDir string) *Promoter {
	t.Helper()
	p := &Promoter{DataDir: dataDir}
	if err := p.Open(); err != nil {
		t.Fatal(err)
	}
	if p.journal != nil {
		t.Cleanup(p.journal.close)
	}
	return p
}

// TestReleasedJournals opens the journals of the releases after each entry, and again after one of ours.
func TestReleasedJournals(t *testing.T) {
	const added = "planned planned staged staged staged " // plan, add, print
	for name, want := range map[string]string{
		handedOver: added + "learner learner learner learner maybe-voter voter voter voter voter voter voter voter voter member",
		stopped:    added + "learner learner learner learner learner learner maybe-voter finishing finishing finishing finishing member",
		undone:     added + "learner learner learner learner undoing undone undone",

		"056e7863-failed/etcdops/promotion.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member",
		"0f07a4c5-failed/etcdops/promotion.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member",

		"3b823699-name.journal":     "planned planned planned learner learner maybe-voter voter voter finishing finishing member",
		"3b823699-operator.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member",

		promotedOpen:                    "planned planned planned learner learner maybe-voter voter voter finishing finishing member",
		"da7055b9-certificates.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member",

		"9d8cf6a8-promoted.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member member",
		"e041bca5-promoted.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member member",
		"740804b0-proposed.journal": "planned planned planned learner learner maybe-voter voter voter finishing finishing member",
		"7c1f8e5-demoted.journal":   "planned planned planned learner learner maybe-voter voter voter finishing finishing member leaving left",
		updated:                     "planned planned planned learner learner maybe-voter voter voter finishing finishing member member",
	} {
		flags := cmp.Or(map[string]int{updated: 3, promotedOpen: 7}[name], 2)
		var got []string
		for n, isWhole := 0, false; !isWhole; n++ {
			var dir string
			dir, isWhole = cutJournal(t, name, n)
			p := openDir(t, dir)
			state := p.State()
			if s := state.Staged; s != nil && state.Phase == PhaseProxy && s.Name == "m2" && s.MemberID != 0 && len(s.Endpoints) == 1 {
				got = append(got, "staged")
				continue
			}
			got = append(got, string(state.Phase))
			if (state.MemberID != 0) != (n >= 2) || state.Plan.Binary.Path == "" || len(state.Plan.EtcdFlags) != flags {
				t.Errorf("%s after %d entries: %+v with %+v", name, n, state, state.Plan)
			}
			if err := p.journal.store(p.journal.stored); err != nil {
				t.Fatal(err)
			}
			if again := openDir(t, dir); again.journal.isFormat1 || !reflect.DeepEqual(again.State(), state) {
				t.Errorf("%s after %d entries and one of ours:\n%+v, was\n%+v", name, n, again.State(), state)
			}
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%s has the phases\n%s, want\n%s", name, text, want)
		}
	}
}

// The update has removed one flag, and replaced an inherited setting with another flag.
func TestReleasedUpdate(t *testing.T) {
	for _, test := range []struct {
		entries        int
		quota, maxWALs string
	}{
		{10, "8000000000", "4"}, // finish done
		{11, "9000000000", ""},  // update done
	} {
		dir, _ := cutJournal(t, updated, test.entries)
		p := openDir(t, dir)
		got := p.MemberSettings(p.State().Plan)
		if got["quota-backend-bytes"] != test.quota || got["max-wals"] != test.maxWALs || got["log-level"] != "warn" {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

// The member's name led to 127.0.1.1 on its own machine, as on Debian.
func TestReleasedHosts(t *testing.T) {
	dir, _ := cutJournal(t, "0f07a4c5-hosts.journal", 10)
	plan := openDir(t, dir).State().Plan
	if want := (Hosts{"m2": {Local: "127.0.1.1", External: "10.0.0.2"}}); !reflect.DeepEqual(plan.Hosts, want) {
		t.Errorf("got %v, want %v", plan.Hosts, want)
	}
}

// The promoted member was restarted with "member start --etcd embedded".
func TestReleasedServiceEtcd(t *testing.T) {
	dir, _ := cutJournal(t, "e041bca5-promoted.journal", 11)
	if got := openDir(t, dir).State().Plan.ServiceEtcd; got != "embedded" {
		t.Errorf("got %q, want embedded", got)
	}
}

// The other member took the user from a client's certificate, and the new one didn't.
func TestReleasedProposedFlags(t *testing.T) {
	dir, _ := cutJournal(t, "740804b0-proposed.journal", 10)
	want := []string{"--client-cert-auth", "--trusted-ca-file=/srv/tls/ca.crt"}
	if got := openDir(t, dir).State().Plan.ProposedFlags; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The other member required a client certificate, and the new one didn't.
func TestReleasedOthersRequireCertificates(t *testing.T) {
	dir, _ := cutJournal(t, "da7055b9-certificates.journal", 10)
	if plan := openDir(t, dir).State().Plan; plan.OthersRequireCertificates == nil || !*plan.OthersRequireCertificates {
		t.Errorf("got %+v", plan)
	}
}

// Both members have a name in their peer URL. For the second, the operator has asked for all addresses.
func TestReleasedListenPeerURLsFrom(t *testing.T) {
	for name, want := range map[string]string{"3b823699-name.journal": fromName, "3b823699-operator.journal": fromOperator} {
		dir, _ := cutJournal(t, name, 10)
		if got := openDir(t, dir).journal.stored.ListenPeerURLsFrom; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

// The member of 2.1.0 advertises https://node4:12379, and has kept the proxy's URL. At its next start, it only listens at
// the name's address, and checks the Host at the proxy's URL.
func TestReleasedClientAccess(t *testing.T) {
	dir, _ := cutJournal(t, "9d8cf6a8-promoted.journal", 11)
	p := openDir(t, dir)
	p.ClientURLs = []string{"http://localhost:2379"}
	stored := p.journal.stored
	if got := p.MemberSettings(&stored)[hostWhitelistFlag]; !strings.Contains(got, ",Node4.example.com,") {
		t.Errorf("the stored names give the whitelist %q", got)
	}

	stored.MoreClientURLs = nil // only AvoidsWildcard makes a start derive them again
	plan := p.restrict(stored, nil)
	if want := []string{"https://10.55.0.4:12379"}; !slices.Equal(plan.MoreClientURLs, want) {
		t.Errorf("it also listens at %q, want %q", plan.MoreClientURLs, want)
	}
	if !p.ChecksHost(&plan) {
		t.Error("it answers to any Host")
	}
}

// m2 has joined after the promotion, so only the entry of the member's stop has its peer URL.
func TestReleasedLastPeerURLs(t *testing.T) {
	for entries, want := range map[int]bool{10: false, 11: true} {
		dir, _ := cutJournal(t, "9d8cf6a8-promoted.journal", entries)
		if got := openDir(t, dir).knownPeerURLs(); slices.Contains(got, "http://10.55.0.2:2380") != want {
			t.Errorf("after %d entries, a start asks %q", entries, got)
		}
	}
}

func TestReleasedStaged(t *testing.T) {
	open := func(name string) State {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(filepath.Join("../testdata/data-dirs", name))); err != nil {
			t.Fatal(err)
		}
		return openDir(t, dir).State()
	}
	peerURLs := []string{"http://127.0.0.2:2380"}
	want := &Staged{
		Request: Request{
			Name: "m2", PeerURLs: peerURLs, ListenPeerURLs: peerURLs,
			AdvertiseClientURLs: []string{"http://127.0.0.2:2379", "https://localhost:12379"},
		},
		MemberID: 0x9353a6b508f45776, Endpoints: []string{"http://127.0.0.1:2379"}, TLS: map[string]string{}, file: stagedName,
	}
	if got := open("96824d5e-staged"); got.Phase != PhaseProxy || !reflect.DeepEqual(got.Staged, want) {
		t.Errorf("got phase %s with %+v, want %+v", got.Phase, got.Staged, want)
	}
	// This directory has both files, and the journal is the newer one.
	if got := open("96824d5e"); got.Phase != PhasePlanned || got.Staged != nil {
		t.Errorf("got phase %s with %+v", got.Phase, got.Staged)
	}
}

// The member keeps the settings that 0.1.0 gave it, even if the service doesn't have them.
func TestFormat1Variables(t *testing.T) {
	dir, _ := cutJournal(t, handedOver, 18)
	before, _ := os.ReadFile(filepath.Join(dir, datadir.StateDir, journalName))
	got := openDir(t, dir).State().Variables.Set
	want := []string{
		"ETCD_NAME=m2", "ETCD_INITIAL_CLUSTER=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380",
		"ETCD_INITIAL_ADVERTISE_PEER_URLS=http://127.0.0.2:2380", "ETCD_INITIAL_CLUSTER_STATE=existing",
		"ETCD_LISTEN_PEER_URLS=http://127.0.0.2:2380", "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.2:2379,https://localhost:12379",
		"ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.2:2379", "ETCD_DATA_DIR=" + dir,
		"ETCD_AUTO_TLS=true", "ETCD_CORS=http://127.0.0.2:2380", "ETCD_LOG_LEVEL=warn", "ETCD_SELF_SIGNED_CERT_VALIDITY=100", "ETCD_UNSAFE_NO_FSYNC=true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if after, _ := os.ReadFile(filepath.Join(dir, datadir.StateDir, journalName)); !bytes.Equal(before, after) {
		t.Error("reading has changed the journal")
	}
}

// The directory of a failed join is set aside and put back, but a learner's directory is deleted by an undo.
func TestFormat1Leftover(t *testing.T) {
	for _, test := range []struct {
		entries int
		file    string
		want    bool
	}{
		{5, "member/snap/db", true},  // aside begin
		{8, "member/snap/db", false}, // start done
		{9, "member/snap/db", false}, // undo begin
		{10, "member/snap/db", true}, // undo cleared
		{8, "member.STAMP/snap/db", true},
	} {
		dir, _ := cutJournal(t, undone, test.entries)
		stamp := openDir(t, dir).State().Plan.Stamp
		put(t, filepath.Join(dir, strings.Replace(test.file, "STAMP", stamp, 1)), "")
		if got := openDir(t, dir).State().Plan.Leftover; got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

// If the operator has started etcd after --stage env, no undo may delete its data, whatever 0.1.0 did later.
func TestFormat1StartedByHand(t *testing.T) {
	for _, replace := range [][]string{
		nil,
		{`"voter":false`, `"voter":true`},
		{`"step":"aside"`, `"step":"undo"`},
	} {
		for _, entries := range []int{4, 5} { // print done, aside begin
			dir, _ := cutJournal(t, handedOver, entries, replace...)
			put(t, filepath.Join(dir, "member/wal/0.wal"), "")
			if state := openDir(t, dir).State(); state.Phase != PhaseProxy || state.Staged == nil {
				t.Errorf("%q after %d entries: %+v", replace, entries, state)
			}
		}
	}
}

// A promotion replaces the journal in which 0.1.0 has staged its member, so the new one mustn't be deleted in its place.
func TestFormat1StagedIsReplaced(t *testing.T) {
	dir, _ := cutJournal(t, handedOver, 4) // print done
	p := openDir(t, dir)
	j, err := createJournal(&Plan{DataDir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer j.close()
	p.journal = j

	if err := p.setStaged(nil); err != nil {
		t.Fatal(err)
	}

	if phase := openDir(t, dir).Phase(); phase != PhasePlanned {
		t.Errorf("got phase %s, want %s", phase, PhasePlanned)
	}
}

func TestFormat1Variants(t *testing.T) {
	walDir := t.TempDir()
	put(t, filepath.Join(walDir, "0.wal"), "")
	for _, test := range []struct {
		entries        int
		old, new, more string
		want           Phase
	}{
		{4, `"voter":false`, `"voter":true`, "", PhasePlanned},
		{8, `"voter":false`, `"wal_dir":"` + walDir + `"`, `{"at":"2026-12-25T00:00:00Z","step":"undo","event":"begin"}`, PhaseUndoing},
		{9, "", "", `{"step":"undo","event":"begin"}` + "\n" + `{"step":"undo","event":"revoked"}`, PhaseMaybeVoter},
		{8, "", "", `{"time":"2026-12-25T00:00:00Z","step":"undo","event":"removed"}`, PhaseUndone}, // added by 0.2.0
	} {
		dir, _ := cutJournal(t, handedOver, test.entries, test.old, test.new)
		if path := filepath.Join(dir, datadir.StateDir, journalName); test.more != "" {
			text, _ := os.ReadFile(path)
			put(t, path, string(text)+test.more+"\n")
		}
		if test.want == PhaseUndoing {
			put(t, filepath.Join(dir, etcd.Database), "") // the learner's, whose log is elsewhere
		}
		p := openDir(t, dir)
		p.storeChanges() // this may convert the journal
		for _, state := range []State{p.State(), openDir(t, dir).State()} {
			if state.Phase != test.want || state.MemberID == 0 || state.Plan.Leftover {
				t.Errorf("%+v: got %+v with %+v", test, state, state.Plan)
			}
		}
	}
}

func TestOutside(t *testing.T) {
	was := unitDir
	t.Cleanup(func() { unitDir = was })
	for _, test := range []struct {
		service, file string
		isLocked      bool
		want          string
	}{
		{"", "", false, ""},
		{"", "", true, "process "},
		{`"unit":"etcd-m2.service",`, "", false, ""},
		{"", "multi-user.target.wants/ssh.service", false, ""},
		{`"unit":"etcd-m2.service",`, "multi-user.target.wants/etcd-m2.service", false, "systemd"},
		{`"unit":"p.service","drop_in":true,`, "p.service.d/zz-etcdops-member.conf", true, "systemd"},
	} {
		if unitDir = t.TempDir(); test.file != "" {
			put(t, filepath.Join(unitDir, test.file), "")
		}
		dir, _ := cutJournal(t, handedOver, 18, `"service":{`, `"service":{`+test.service)
		put(t, filepath.Join(dir, etcd.Database), "")
		p := openDir(t, dir)
		if test.isLocked {
			lock, err := p.journal.data.Lock(etcd.Database)
			if err != nil {
				t.Fatal(err)
			}
			defer lock.Close()
		}
		if e := p.InTheWay(); (e == nil) != (test.want == "") || e != nil && !strings.HasPrefix(e.RunBy, test.want) {
			t.Errorf("%+v: got %+v", test, e)
		}
		if err := p.adopt(); err != nil || openDir(t, dir).Outside() != nil {
			t.Errorf("%+v: still outside after adopt (%v)", test, err)
		}
	}
}
