package memberrecover

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/local"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/promote/recovery"
	"etcdops/promote/recovery/storage"
	"etcdops/proxy/admin"
	"etcdops/scripts/testkit/needs"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600))
}

// newCommand returns a command without a terminal, for which a directory stands for "/".
func newCommand(root string) *command {
	env := &console.Console{Stdout: io.Discard, Stderr: io.Discard}
	env.SetColor(console.ColorNever)
	return &command{Finder: lookup.Finder{Console: env, Machine: local.Machine{Root: root}}}
}

func codeOf(err error) int {
	if err == nil {
		return console.ExitDone
	}
	return newCommand("").Report("etcdops", err, "")
}

// serveAgent plays the agent of a member of a cluster of two. The result is set when a recovery begins.
func serveAgent(t *testing.T, dataDir string) *atomic.Bool {
	t.Helper()
	hasBegun, mux := new(atomic.Bool), http.NewServeMux()
	control.ReportRoute.Handle(mux, func(context.Context, struct{}) (admin.Report, error) {
		return admin.Report{Status: admin.Status{Version: "2.0.0"}}, nil
	})
	control.StateRoute.Handle(mux, func(context.Context, struct{}) (control.State, error) {
		return control.State{State: promote.State{Phase: promote.PhaseMember}}, nil
	})
	control.RecoverRoute.Handle(mux, func(_ context.Context, r control.RecoverRequest) (control.Recovery, error) {
		plan := &recovery.Plan{Member: member.Member{ID: 1}, Removed: []member.Member{{ID: 2}}}
		if !r.DryRun {
			hasBegun.Store(true)
			plan.Removed = nil
		}
		return control.Recovery{Plan: plan}, nil
	})

	must(t, os.Mkdir(filepath.Join(dataDir, datadir.StateDir), 0o700))
	listener, err := datadir.ListenSocket(t.Context(), control.Socket(dataDir), datadir.Access{})
	must(t, err)
	server := &http.Server{Handler: mux}
	go server.Serve(listener)
	t.Cleanup(func() { _ = server.Close() })
	return hasBegun
}

// A recovery only begins if the operator has confirmed it, and if it is clear which member is meant.
func TestRecoveryNeedsConsent(t *testing.T) {
	otherDir := config.Given{Variables: config.Values{"data-dir": {Text: "another member's"}}}
	for name, test := range map[string]struct {
		opts   Options
		begins bool
		code   int
	}{
		"--yes":                           {Options{Yes: true}, true, console.ExitDone},
		"not confirmed":                   {Options{}, false, console.ExitRefused},
		"--dry-run":                       {Options{Yes: true, DryRun: true}, false, console.ExitDone},
		"a variable names another member": {Options{Yes: true, Given: otherDir}, false, console.ExitUsage},
	} {
		test.opts.DataDir = t.TempDir()
		hasBegun := serveAgent(t, test.opts.DataDir)

		err := Run(t.Context(), newCommand("").Finder, test.opts)
		if hasBegun.Load() != test.begins || codeOf(err) != test.code {
			t.Errorf("%s: begun is %v, with exit code %d: %v", name, hasBegun.Load(), codeOf(err), err)
		}
	}
}

// The member in this machine's settings is only taken if it is the only one, and nothing else manages its data.
func TestFindRefuses(t *testing.T) {
	const (
		ofA     = "name: a\ndata-dir: ROOT/a\nlisten-peer-urls: http://192.0.2.1:2380\n"
		ofB     = "name: b\ndata-dir: ROOT/b\n"
		yml     = "etc/etcd/etcd.conf.yml"
		yaml    = "etc/etcd/etcd.conf.yaml"
		k3s     = "var/lib/rancher/k3s/server/db/etcd/config"
		journal = "a/etcdops/promotion.journal"
	)
	for name, test := range map[string]struct {
		files map[string]string
		code  int
	}{
		"one member":                  {map[string]string{yml: ofA}, console.ExitDone},
		"two members":                 {map[string]string{yml: ofA, yaml: ofB}, console.ExitUsage},
		"another file is unreadable":  {map[string]string{yml: ofA, yaml + "/a directory": ""}, console.ExitNoCluster},
		"a platform manages it":       {map[string]string{k3s: ofA}, console.ExitRefused},
		"its promotion is unfinished": {map[string]string{yml: ofA, journal: `{"name":"a","data_dir":"ROOT/a"}` + "\n"}, console.ExitRefused},
		"its journal is unreadable":   {map[string]string{yml: ofA, journal + "/a directory": ""}, console.ExitRefused},
	} {
		root := t.TempDir()
		writeFile(t, filepath.Join(root, "a/member/snap/db"), "")
		writeFile(t, filepath.Join(root, "b/member/snap/db"), "")
		for path, text := range test.files {
			writeFile(t, filepath.Join(root, path), strings.ReplaceAll(text, "ROOT", root))
		}

		if _, err := newCommand(root).find(t.Context()); codeOf(err) != test.code {
			t.Errorf("%s: got exit code %d, want %d: %v", name, codeOf(err), test.code, err)
		}
	}
}

// If two agents run, either may have the member that is meant. The one in this machine's settings isn't taken instead.
func TestFindRefusesBesideTwoAgents(t *testing.T) {
	root := t.TempDir()
	writeFile(t, filepath.Join(root, "a/member/snap/db"), "")
	writeFile(t, filepath.Join(root, "etc/etcd.env"), "ETCD_DATA_DIR="+root+"/a")

	cmd := newCommand(root)
	cmd.RunDirs = []string{filepath.Join(root, "run")}
	for _, name := range []string{"first.json", "second.json"} {
		dataDir := t.TempDir()
		serveAgent(t, dataDir)
		registration, err := json.Marshal(control.Named(dataDir))
		must(t, err)
		writeFile(t, filepath.Join(root, "run", name), string(registration))
	}

	if _, err := cmd.find(t.Context()); err == nil {
		t.Error("a member was chosen")
	}
}

// Only root and the data's owner may recover it, and root doesn't let a third user choose the data.
func TestOwnerRefuses(t *testing.T) {
	needs.Root(t)
	const etcd, third = 12345, 12346
	dir := t.TempDir()
	m := &stopped{Recovery: recovery.Recovery{Paths: storage.Paths{DataDir: dir}}}
	writeFile(t, m.Database(), "")
	must(t, os.Chown(m.Database(), etcd, etcd))

	if owner, err := m.owner(nil); err != nil || owner.UID != etcd {
		t.Fatalf("got %+v, %v", owner, err)
	}

	if _, err := m.owner(&platform.Etcd{Guard: &config.Guard{Author: third}}); codeOf(err) != console.ExitRefused {
		t.Errorf("with a third user's settings: got %v", err)
	}

	// The relative path needs no access to the directories above.
	t.Chdir(dir)
	relative := &stopped{Recovery: recovery.Recovery{Paths: storage.Paths{DataDir: "."}}}
	must(t, os.Chmod(dir, 0o755), os.Chmod("member", 0o755), os.Chmod("member/snap", 0o755), syscall.Seteuid(third))
	_, err := relative.owner(nil)
	must(t, syscall.Seteuid(0))
	if codeOf(err) != console.ExitRefused {
		t.Errorf("as a third user: got %v", err)
	}

	// The log is behind a link, in a third user's directory.
	theirs := t.TempDir()
	must(t, os.Chown(theirs, third, third), os.Symlink(filepath.Join(theirs, "wal"), m.WAL()))
	if _, err := m.owner(nil); codeOf(err) != console.ExitRefused {
		t.Errorf("with a third user's directory: got %v", err)
	}
}

// A restore asks where the log is if the member has data without one, or if a unit may name another directory.
func TestRestoreAsksForTheLog(t *testing.T) {
	const (
		variables = "ETCD_DATA_DIR=ROOT/a\nETCD_LISTEN_PEER_URLS=http://192.0.2.1:2380\n"
		yaml      = "data-dir: ROOT/a\nlisten-peer-urls: http://192.0.2.1:2380\n"
		pod       = "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: etcd\n    image: etcd:3.5.0\n    command: [etcd, --data-dir=ROOT/a]\n"

		env, yml, kubeadm = "etc/etcd.env", "etc/etcd/etcd.conf.yml", "etc/kubernetes/manifests/etcd.yaml"
		unit              = "etc/systemd/system/etcd.service.d/override.conf"
		database          = "a/member/snap/db"
	)
	type files = map[string]string
	for name, test := range map[string]struct {
		files files
		flag  string // its value is the data directory, or the usual place of the log; "disk" is --wal-dir with that directory
		asks  bool
	}{
		"no data":                         {files{env: variables, unit: "# --wal-dir=/wal\n"}, "", false},
		"an empty database":               {files{env: variables, database: ""}, "", false},
		"a database":                      {files{env: variables, database: "keys"}, "", true},
		"a database and a config file":    {files{yml: yaml, database: "keys"}, "", true},
		"a database and a manifest":       {files{kubeadm: pod, database: "keys"}, "", true},
		"a database without settings":     {files{database: "keys"}, "data-dir", true},
		"only a snapshot of raft":         {files{env: variables, "a/member/snap/1-1.snap": "members"}, "", true},
		"the log's directory is empty":    {files{env: variables, database: "keys", "a/member/wal/0.tmp": ""}, "", true},
		"the log is damaged":              {files{env: variables, database: "keys", "a/member/wal/0-0.wal": ""}, "", false},
		"the log is said to be lost":      {files{env: variables, database: "keys"}, "wal-dir", false},
		"the settings have a lost log":    {files{env: variables + "ETCD_WAL_DIR=ROOT/gone\n", database: "keys"}, "", false},
		"the unit has the log":            {files{env: variables, unit: "ExecStart=etcd --data-dir=ROOT/a --wal-dir=/wal\n"}, "", true},
		"the unit has it, no settings":    {files{unit: "Environment=ETCD_WAL_DIR=/wal\n"}, "data-dir", true},
		"the unit isn't the pod's":        {files{kubeadm: pod, unit: "ExecStart=etcd --wal-dir=/wal\n"}, "", false},
		"the unit has another member's":   {files{env: variables, unit: "ExecStart=etcd --data-dir=ROOT/ab --wal-dir=/wal\n"}, "data-dir", false},
		"the unit has it, and an old log": {files{env: variables, database: "keys", "a/member/wal/0-0.wal": "", unit: "ExecStart=etcd --data-dir=ROOT/a --wal-dir=/wal\n"}, "", true},
		"the unit has the same data":      {files{env: variables, unit: "ExecStart=etcd --data-dir ROOT/a/ --name m1\n"}, "", false},
		"the flag names the log's parent": {files{env: variables, database: "keys", "disk/wal/0-0.wal": ""}, "disk", true},
		"the flag passes the log by":      {files{env: variables, database: "keys", "a/member/wal/0-0.wal": "", "disk/x": ""}, "disk", true},
		"the unit's log isn't lost":       {files{env: variables, database: "keys", unit: "ExecStart=etcd --data-dir ROOT/a --wal-dir ROOT/w\n", "w/0-0.wal": ""}, "wal-dir", true},
		"the unit's log is another's":     {files{env: variables, unit: "ExecStart=etcd --data-dir ROOT/a --wal-dir ROOT/w\n", "w/0-0.wal": ""}, "wal-dir", false},
		"the flag names a new disk":       {files{env: variables, database: "keys", "disk/lost+found/x": ""}, "disk", false},
		"the unit has it, and the flag":   {files{env: variables, unit: "ExecStart=etcd --data-dir=ROOT/a\n"}, "data-dir", false},
	} {
		root := t.TempDir()
		must(t, os.Mkdir(filepath.Join(root, "a"), 0o700))
		for path, text := range test.files {
			if path == unit {
				text = "[Service]\n" + text
			}
			writeFile(t, filepath.Join(root, path), strings.ReplaceAll(text, "ROOT", root))
		}

		cmd := newCommand(root)
		cmd.snapshot = new(recovery.Snapshot)
		value := config.Value{Text: filepath.Join(root, "a/member/wal"), Origin: discover.Origin{SetBy: discover.SetByFlag}}
		if test.flag == "data-dir" {
			value.Text = filepath.Join(root, "a")
			cmd.DataDir = value.Text
		}
		if test.flag == "disk" {
			test.flag, value.Text = "wal-dir", filepath.Join(root, "disk")
		}
		cmd.Flags = config.Values{test.flag: value}

		m, err := cmd.find(t.Context())
		if test.asks && codeOf(err) == console.ExitUsage && strings.Contains(err.Error(), " /wal ") {
			continue // the unit's directory is named before any data is read
		}
		must(t, err)
		r, err := m.check(t.Context())
		must(t, err)
		if asks := r.Refusal != nil && r.Refusal.Code == recovery.NoLog; asks != test.asks {
			t.Errorf("%s: got %+v", name, r.Failure)
		}
	}
}

func TestMayBeFull(t *testing.T) {
	for _, test := range []struct {
		quota, size int64
		alarms      []string
		want        bool
	}{
		{0, 1e9, nil, false},
		{0, 3e9, nil, true},
		{0, 1e6, []string{"NOSPACE"}, true},
		{8e9, 3e9, nil, false},
		{8e9, 7.9e9, nil, true},
		{-1, 9e9, []string{"NOSPACE"}, false},
	} {
		plan := &recovery.Plan{Quota: test.quota, Snapshot: &recovery.Snapshot{Snapshot: storage.Snapshot{Size: test.size, Alarms: test.alarms}}}
		if mayBeFull(plan) != test.want {
			t.Errorf("%+v: got the opposite", test)
		}
	}
}

// A restore also takes a member without data, but not one of a platform with its own restore.
func TestFindForRestore(t *testing.T) {
	const (
		ofA     = "name: a\ndata-dir: ROOT/a\nlisten-peer-urls: http://192.0.2.1:2380\n"
		ofGone  = "name: gone\ndata-dir: ROOT/gone\nlisten-peer-urls: http://192.0.2.2:2380\n"
		pod     = "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: etcd\n    command: [etcd, --data-dir=ROOT/gone]\n"
		yml     = "etc/etcd/etcd.conf.yml"
		kubeadm = "etc/kubernetes/manifests/etcd.yaml"
	)
	for name, test := range map[string]struct {
		files map[string]string
		hint  string // "" if the member is found
	}{
		"one of two has data":     {map[string]string{yml: ofGone, "etc/etcd/etcd.conf.yaml": ofA}, ""},
		"its owner is unknown":    {map[string]string{yml: ofGone}, "install -d"},
		"a pod of another user":   {map[string]string{kubeadm: pod + "    securityContext: {runAsUser: 1000}\n"}, "install -d"},
		"a package's empty file":  {map[string]string{"etc/default/etcd": "# ETCD_NAME=a\n"}, "--config-file"},
		"the manifest is missing": {nil, "--config-file"},
		"k3s":                     {map[string]string{"var/lib/rancher/k3s/server/db/etcd/config": ofA}, "k3s server --cluster-reset --cluster-reset-restore-path"},
		"RKE2":                    {map[string]string{"var/lib/rancher/rke2/server/db/etcd/config": ofA}, "rke2 server --cluster-reset --cluster-reset-restore-path"},
	} {
		root := t.TempDir()
		writeFile(t, filepath.Join(root, "a/member/snap/db"), "")
		for path, text := range test.files {
			writeFile(t, filepath.Join(root, path), strings.ReplaceAll(text, "ROOT", root))
		}

		cmd := newCommand(root)
		cmd.snapshot = new(recovery.Snapshot)
		if _, err := cmd.find(t.Context()); (err == nil) != (test.hint == "") || (err != nil && !strings.Contains(string(console.Hint(err)), test.hint)) {
			t.Errorf("%s: got %v, with the hint %q", name, err, console.Hint(err))
		}
	}
}

// The refusal names both directories, also if only the unit's has data, or only the file's.
func TestFindNamesBothDirectories(t *testing.T) {
	for _, withData := range []string{"in-file", "in-unit"} {
		for _, snapshot := range []*recovery.Snapshot{nil, {}} {
			root := t.TempDir()
			writeFile(t, filepath.Join(root, withData, "member/snap/db"), "")
			writeFile(t, filepath.Join(root, "etc/default/etcd"), "ETCD_DATA_DIR="+root+"/in-file")
			writeFile(t, filepath.Join(root, "etc/systemd/system/etcd.service"), "[Service]\nExecStart=/usr/bin/etcd --data-dir "+root+"/in-unit")

			cmd := newCommand(root)
			cmd.snapshot = snapshot
			_, err := cmd.find(t.Context())
			if codeOf(err) != console.ExitUsage || !strings.Contains(err.Error(), "/in-file") || !strings.Contains(err.Error(), "/in-unit") {
				t.Errorf("with data %s and the snapshot %v: got %v", withData, snapshot, err)
			}
		}
	}
}

// A new disk belongs to root, so etcd's user couldn't open the restored data.
func TestRestoreNamesTheUnitsUser(t *testing.T) {
	needs.Root(t)
	for user, want := range map[string]bool{"User=etcd": true, "User=root": false, "": false} {
		root := t.TempDir()
		must(t, os.Mkdir(root+"/disk", 0o755))
		writeFile(t, filepath.Join(root, "etc/default/etcd"), "ETCD_DATA_DIR="+root+"/disk")
		writeFile(t, filepath.Join(root, "etc/systemd/system/etcd.service"), "[Service]\nEnvironmentFile=/etc/default/etcd\nExecStart=/usr/bin/etcd\n"+user)

		cmd := newCommand(root)
		cmd.snapshot = new(recovery.Snapshot)
		_, err := cmd.find(t.Context())
		must(t, err)
		if strings.Contains(string(cmd.start), "chown -R etcd: "+root+"/disk") != want {
			t.Errorf("with %q, got %q", user, cmd.start)
		}
	}
}

// A recovery without data says where it has looked.
func TestFindNamesTheEmptyDirectory(t *testing.T) {
	root := t.TempDir()
	writeFile(t, filepath.Join(root, "etc/default/etcd"), "ETCD_DATA_DIR="+root+"/in-file")

	_, err := newCommand(root).find(t.Context())
	if codeOf(err) != console.ExitUsage || !strings.Contains(err.Error(), root+"/in-file") {
		t.Errorf("got %v", err)
	}
}
