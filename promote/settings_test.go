package promote

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcdops/promote/etcd"
)

// service starts a Promoter on a data directory, as far as settings are concerned. They are NAME=VALUE.
func service(t *testing.T, dir, settings string) (p *Promoter, log *bytes.Buffer) {
	t.Helper()
	log = new(bytes.Buffer)
	p = &Promoter{DataDir: dir, Settings: map[string]string{listenClientURLsFlag: "http://10.0.0.4:2379"}, Logger: slog.New(slog.NewTextHandler(log, nil)), ctx: context.Background()}
	for _, pair := range strings.Fields(settings) {
		name, value, _ := strings.Cut(pair, "=")
		p.Settings[name] = value
	}
	p.ClientURLs = splitList(p.Settings[listenClientURLsFlag])
	if err := p.Open(); err != nil {
		t.Fatal(err)
	}
	if p.journal != nil {
		t.Cleanup(p.journal.close)
		p.storeChanges()
		p.logOverrides()
	}
	return p, log
}

// promoted returns the data directory of a member. With isOld, its journal is from an earlier release.
func promoted(t *testing.T, settings string, isOld bool) string {
	t.Helper()
	p, _ := service(t, t.TempDir(), settings)
	plan := Plan{DataDir: p.DataDir, Inherited: map[string]string{"enable-v2": "true"}, Request: Request{
		Name: "m4", PeerURLs: []string{"http://10.0.0.4:2380"}, ListenPeerURLs: []string{"http://10.0.0.4:2380"},
		AdvertiseClientURLs: p.ClientURLs, EtcdFlags: []string{"--max-wals", "1", "--pre-vote"},
	}}
	if !isOld {
		plan = p.recordService(plan)
	}
	j, err := createJournal(&plan)
	if err != nil {
		t.Fatal(err)
	}
	defer j.close()
	j.MemberID = 4
	if err := j.write(StepFinish, eventDone); err != nil {
		t.Fatal(err)
	}
	return p.DataDir
}

// commandOf returns the variables and the flags of the member's etcd.
func commandOf(p *Promoter) string {
	plan := &p.journal.Plan
	return strings.Join(etcd.WithoutVariables(p.Variables(plan, "").Set, plan.EtcdFlags), " ") + " | " + strings.Join(plan.EtcdFlags, " ") + "."
}

func TestChangedSettings(t *testing.T) {
	for name, test := range map[string]struct {
		before, after string // the service's settings
		update        Request
		want, log     string
	}{
		"nothing":          {want: "ETCD_ENABLE_V2=true | --max-wals 1 --pre-vote."},
		"unchanged":        {before: "max-wals=2", after: "max-wals=2", want: "| --max-wals 1 ", log: "no effect on the member\" setting=--max-wals value=2"},
		"changed":          {before: "max-wals=2", after: "max-wals=3", want: "ETCD_MAX_WALS=3 | --pre-vote.", log: "value=3 before=1"},
		"removed":          {before: "max-wals=2", want: "| --max-wals 1 "},
		"inherited":        {after: "enable-v2=false", want: "ETCD_ENABLE_V2=false"},
		"name":             {before: "name=proxy", after: "name=m5", want: "ETCD_NAME=m5"},
		"a proxy's name":   {before: "name=proxy", after: "name=proxy", want: "ETCD_NAME=m4"},
		"peer URL":         {after: "initial-advertise-peer-urls=http://m5:2380", want: "ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380", log: "before=http://10.0.0.4:2380"},
		"leftover URL":     {before: "listen-peer-urls=http://localhost:2380", after: "listen-peer-urls=http://localhost:2380", want: "ETCD_LISTEN_PEER_URLS=http://10.0.0.4:2380", log: "no effect"},
		"the proxy's URLs": {after: "listen-client-urls=http://localhost:2379,http://10.0.0.5:2379", want: "ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.5:2379 "},
		"all addresses":    {after: "listen-client-urls=http://0.0.0.0:2379", want: "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.4:2379 "},
		"only localhost":   {after: "listen-client-urls=http://localhost:2379", want: "ETCD_LISTEN_CLIENT_URLS=http://localhost:2379,http://10.0.0.4:2379 "},
		"an empty wal-dir": {after: "wal-dir=/nowhere", want: "ETCD_ENABLE_V2", log: "move the member's log there"},
		"read-only":        {after: "proxy=readonly", want: "ETCD_NAME=m4", log: "a member accepts writes"},
		"update":           {update: Request{EtcdFlags: []string{"--max-wals=5", "--pre-vote=", "--metrics", "extensive"}}, want: "| --max-wals=5 --metrics extensive."},
		"update after a change": {
			after: "max-wals=3", update: Request{EtcdFlags: []string{"--max-wals=5"}}, want: "| --pre-vote --max-wals=5.", log: "no effect",
		},
		"update of the address": {
			update: Request{PeerURLs: []string{"http://10.0.0.5:2380"}, AdvertiseClientURLs: []string{"http://10.0.0.5:2379"}},
			want:   "ETCD_LISTEN_PEER_URLS=http://10.0.0.5:2380 ETCD_LISTEN_CLIENT_URLS=http://10.0.0.4:2379,http://10.0.0.5:2379 ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := promoted(t, test.before, false)
			p, _ := service(t, dir, test.after)
			running := commandOf(p)
			if err := p.Update(test.update, etcd.Binary{}); err != nil || commandOf(p) != running {
				t.Fatalf("the update has changed the running member: %v\n%s", err, commandOf(p))
			}
			p, log := service(t, dir, test.after)
			if got := commandOf(p); !strings.Contains(got, test.want) || !strings.Contains(log.String(), test.log) || test.log == "" && log.Len() > 0 {
				t.Errorf("got %s\nlog %s", got, log)
			}
		})
	}
}

// An earlier release didn't record the service's settings, so its first start must not take them for changes.
func TestSettingsOfAnEarlierRelease(t *testing.T) {
	dir := promoted(t, "max-wals=2", true)
	if p, log := service(t, dir, "max-wals=2"); !strings.Contains(commandOf(p), "| --max-wals 1") || !strings.Contains(log.String(), "no effect") {
		t.Errorf("first start: got %s\nlog %s", commandOf(p), log)
	}
	if p, _ := service(t, dir, "max-wals=3"); !strings.Contains(commandOf(p), "ETCD_MAX_WALS=3") {
		t.Errorf("after a change: got %s", commandOf(p))
	}
}

func TestMovedDirs(t *testing.T) {
	dir, wal := filepath.Join(t.TempDir(), "moved"), t.TempDir()
	if err := errors.Join(os.Rename(promoted(t, "", false), dir), os.WriteFile(filepath.Join(wal, "0.wal"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if p, _ := service(t, dir, "wal-dir="+wal); !strings.Contains(commandOf(p), "ETCD_DATA_DIR="+dir+" ETCD_WAL_DIR="+wal+" ") {
		t.Errorf("got %s", commandOf(p))
	}
}
