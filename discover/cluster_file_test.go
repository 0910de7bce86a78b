package discover

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/discover/choice"
)

func writeFile(t *testing.T, dataDir, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dataDir, "proxy"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dataDir, "proxy", "cluster"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, dataDir string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dataDir, "proxy", "cluster"))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func someFile(flags string, peerURLs ...string) clusterFile {
	return clusterFile{ClusterID: clusterA, PeerURLs: peerURLs, Flags: flags, Written: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)}
}

func TestClusterFileRoundTrip(t *testing.T) {
	dataDir := filepath.Join(t.TempDir(), "new.etcd")
	w := &clusterFileWriter{dataDir: dataDir}
	if err := w.write(someFile("default", "http://b:2380", "http://a:2380")); err != nil {
		t.Fatal(err)
	}
	want := `{"PeerURLs":["http://a:2380","http://b:2380"],` +
		`"cluster_id":"cdf818194e3a8c32","flags":"default","written":"2026-01-02T03:04:05Z"}`
	if got := readFile(t, dataDir); got != want {
		t.Errorf("file has %s, want %s", got, want)
	}
	m, err := readClusterFile(clusterFilePath(dataDir))
	if err != nil || m.ClusterID != clusterA || m.Flags != "default" || len(m.PeerURLs) != 2 {
		t.Errorf("read %+v", m)
	}
	for path, mode := range map[string]os.FileMode{"proxy": 0o700 | os.ModeDir, "proxy/cluster": 0o600} {
		info, err := os.Stat(filepath.Join(dataDir, path))
		if err != nil || info.Mode() != mode {
			t.Errorf("%s: %v, %v, want %v", path, info.Mode(), err, mode)
		}
	}
	entries, err := os.ReadDir(filepath.Join(dataDir, "proxy"))
	if err != nil || len(entries) != 1 {
		t.Errorf("directory has %v, %v, want only the cluster file", entries, err)
	}
}

// The test reads the file in the same way as etcd 3.5 (server/etcdmain/etcd.go).
func TestClusterFileIsReadableByEtcd(t *testing.T) {
	dataDir := t.TempDir()
	w := &clusterFileWriter{dataDir: dataDir}
	if err := w.write(someFile("default", "http://127.0.0.1:31180")); err != nil {
		t.Fatal(err)
	}
	urls := struct{ PeerURLs []string }{}
	if err := json.Unmarshal([]byte(readFile(t, dataDir)), &urls); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(urls.PeerURLs, []string{"http://127.0.0.1:31180"}) {
		t.Errorf("etcd would read %q", urls.PeerURLs)
	}
}

func TestClusterFileOfEtcdIsRead(t *testing.T) {
	dataDir := t.TempDir()
	writeFile(t, dataDir, `{"PeerURLs":["http://127.0.0.1:31180","http://127.0.0.1:31280"]}`)
	m, err := readClusterFile(clusterFilePath(dataDir))
	if err != nil || m.Flags != "" || m.ClusterID != 0 || !m.Written.IsZero() ||
		!slices.Equal(m.PeerURLs, []string{"http://127.0.0.1:31180", "http://127.0.0.1:31280"}) {
		t.Errorf("got %+v", m)
	}
}

func TestClusterFileIsWrittenOnlyAfterChanges(t *testing.T) {
	dataDir := t.TempDir()
	w := &clusterFileWriter{dataDir: dataDir}
	write := func(m clusterFile, flags string) string {
		t.Helper()
		m.Flags = flags
		if err := w.write(m); err != nil {
			t.Fatal(err)
		}
		return readFile(t, dataDir)
	}
	m := someFile("", "http://a:2380")
	first := write(m, "default")
	m.Written = m.Written.Add(time.Hour)
	if again := write(m, "default"); again != first {
		t.Errorf("only the time had changed, but %s was replaced with %s", first, again)
	}
	if other := write(m, "initial-cluster=http://a:2380"); other == first {
		t.Error("the file was not written after a change of the flags")
	}
	m.PeerURLs = []string{"http://b:2380"}
	if other := write(m, "default"); !strings.Contains(other, "http://b:2380") {
		t.Errorf("the file was not written after a change of the peers: %s", other)
	}
	w.stop(true)
	m.PeerURLs = []string{"http://c:2380"}
	if other := write(m, "default"); strings.Contains(other, "http://c:2380") {
		t.Errorf("the file was written after stop: %s", other)
	}
}

func TestBadClusterFiles(t *testing.T) {
	const repair, check = "delete or repair", "ls -l"
	for _, test := range []struct {
		name   string
		make   func(t *testing.T, dataDir string)
		reason string
		hint   string
	}{
		{"not JSON", content("peers: a"), "not a member list", repair},
		{"empty", content(""), "unexpected end", repair},
		{"incomplete", content(`{"PeerURLs":["http://a:2380"`), "unexpected end", repair},
		{"an array", content(`["http://a:2380"]`), "not a member list", repair},
		{"wrong type", content(`{"PeerURLs":"http://a:2380"}`), "not a member list", repair},
		{"no peers", content(`{"PeerURLs":[]}`), "no PeerURLs", repair},
		{"bad peer", content(`{"PeerURLs":["a:2380"]}`), "no scheme", repair},
		{"bad cluster ID", content(`{"PeerURLs":["http://a:2380"],"cluster_id":"xyz"}`), `bad ID "xyz"`, repair},
		{"bad time", content(`{"PeerURLs":["http://a:2380"],"written":"now"}`), "not a member list", repair},
		{"oversized", func(t *testing.T, dataDir string) {
			writeFile(t, dataDir, `{"PeerURLs":["http://a:2380"]}`)
			if err := os.Truncate(filepath.Join(dataDir, "proxy", "cluster"), 2<<30); err != nil {
				t.Fatal(err)
			}
		}, "larger than the limit of 32 MiB", check},
		{"a directory", func(t *testing.T, dataDir string) {
			if err := os.MkdirAll(filepath.Join(dataDir, "proxy", "cluster"), 0o700); err != nil {
				t.Fatal(err)
			}
		}, "not a regular file", check},
		{"a pipe", func(t *testing.T, dataDir string) {
			writeFile(t, dataDir, "")
			path := filepath.Join(dataDir, "proxy", "cluster")
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			if err := syscall.Mkfifo(path, 0o600); err != nil {
				t.Fatal(err)
			}
		}, "not a regular file", check},
	} {
		t.Run(test.name, func(t *testing.T) {
			dataDir := t.TempDir()
			test.make(t, dataDir)
			peer := newPeer(t, clusterA)
			resolution, err := resolve(t, Config{InitialCluster: cluster(peer.URL), DataDir: dataDir})
			if err != nil {
				t.Fatal(err)
			}
			file := resolution.Sources[0]
			if file.Name != SourceClusterFile || file.State != SourceFailed ||
				!strings.Contains(file.Reason, test.reason) || !strings.Contains(file.Reason, test.hint) {
				t.Errorf("got %+v, want failed with %q and %q", file, test.reason, test.hint)
			}
			if got := sourceStates(resolution.Sources); got != "cluster file=failed initial-cluster=used default=not used" {
				t.Errorf("got %s", got)
			}
		})
	}
}

// A file that can't be read may be intact, and the only way to the cluster.
func TestUnreadableClusterFileIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cluster")
	s := &search{file: choice.File{Path: path}}
	for errno, hint := range map[syscall.Errno]string{
		syscall.EMFILE: "raise the limit on open files", syscall.ENFILE: "raise the limit on open files",
		syscall.EACCES: "ls -ld", syscall.EIO: "journalctl -k", syscall.ENOMEM: "ls -ld",
	} {
		err := &fs.PathError{Op: "open", Path: path, Err: errno}
		reason := s.whyUnreadable(choice.Attempt{Source: choice.Source{Kind: choice.Saved}}, err).String()
		if !strings.Contains(reason, hint) || strings.Contains(reason, "delete") || strings.Contains(reason, "repair") {
			t.Errorf("got %q, want only the hint %q", reason, hint)
		}
	}
}

func content(text string) func(*testing.T, string) {
	return func(t *testing.T, dataDir string) { writeFile(t, dataDir, text) }
}

func FuzzDecodeClusterFile(f *testing.F) {
	f.Add([]byte(`{"PeerURLs":["http://127.0.0.1:31180","http://127.0.0.1:31280"]}`))
	f.Add([]byte(`{"PeerURLs":["http://a:2380"],"cluster_id":"cdf818194e3a8c32","flags":"default","written":"2026-01-02T03:04:05Z"}`))
	f.Add([]byte(`{"PeerURLs":null,"flags":7}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		file, err := decodeClusterFile(content)
		if err != nil {
			return
		}
		if len(file.PeerURLs) == 0 {
			t.Fatal("no error and no peer URL")
		}
		encoded, err := json.Marshal(file)
		if err != nil {
			t.Fatal(err)
		}
		again, err := decodeClusterFile(encoded)
		if err != nil || !slices.Equal(again.PeerURLs, file.PeerURLs) || again.ClusterID != file.ClusterID {
			t.Fatalf("%s does not survive a round trip: %+v, %v", encoded, again, err)
		}
	})
}

// The cluster files from 1.3.0 on open whole: they are written again as they were.
func TestReleasedClusterFiles(t *testing.T) {
	for name, want := range map[string]choice.Pin{
		"598bb7ab":        {Basis: choice.Unrecorded},
		"3b823699":        {Basis: choice.Found},
		"3b823699-stray":  {Basis: choice.Found, StrayOf: 0x05eafe03f8e070e3},
		"3b823699-chosen": {Basis: choice.Chosen},

		"9d8cf6a8-alone":     {Basis: choice.Found},
		"9d8cf6a8-fork":      {Basis: choice.Found},
		"9d8cf6a8-went-back": {Basis: choice.Found},
	} {
		dataDir := "../testdata/data-dirs/" + name
		file, err := readClusterFile(clusterFilePath(dataDir))
		if err != nil {
			t.Fatal(err)
		}
		again, _ := json.Marshal(file)
		if string(again) != readFile(t, dataDir) || file.Basis != want.Basis || file.StrayOf != want.StrayOf {
			t.Errorf("%s: got %s", name, again)
		}
	}
}
