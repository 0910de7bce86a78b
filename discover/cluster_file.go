package discover

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"etcdops/discover/choice"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/source"
)

// clusterFile is the content of <data-dir>/proxy/cluster, the last known member list. It is etcd's
// object {"PeerURLs":["http://…"]} (etcd 3.5, server/etcdmain/etcd.go) with additional fields,
// which etcd ignores.
type clusterFile struct {
	PeerURLs   []string         `json:"PeerURLs"`
	ClientURLs []string         `json:"client_urls,omitempty"` // if not empty, these are asked instead of PeerURLs
	Endpoints  []string         `json:"endpoints,omitempty"`   // see choice.Source.Given
	ClusterID  member.ClusterID `json:"cluster_id,omitempty"`
	Flags      string           `json:"flags,omitempty"` // "" if etcd's own proxy wrote the file
	Written    time.Time        `json:"written,omitzero"`
	ServerName string           `json:"server_name,omitempty"`  // see choice.Access
	Others     []member.Half    `json:"other_halves,omitempty"` // see member.List.Others
	Members    []member.Member  `json:"members,omitempty"`      // the last members, to see who has left while the proxy was down
	Removed    member.Removed   `json:"removed,omitempty"`

	Earlier [][]member.Member `json:"earlier,omitempty"` // see member.List.Earlier

	Basis   choice.Basis     `json:"basis,omitempty"`    // whether the operator has chosen ClusterID
	StrayOf member.ClusterID `json:"stray_of,omitempty"` // see member.List.StrayOf
	FoundAt int64            `json:"found_at,omitempty"` // see choice.Pin

	Registered []string `json:"registered,omitempty"` // see choice.File
	member.Past
}

// newClusterFile returns the content for a list that has won.
func newClusterFile(next choice.Memory, past member.Past, config Config) clusterFile {
	list := next.List
	f := clusterFile{
		PeerURLs: list.PeerURLs, Endpoints: next.Given, ClusterID: list.ClusterID, Flags: config.canonicalFlags(), Written: list.At, ServerName: next.Access.ServerName,
		Members: member.SortedByID(list.Members), Earlier: list.Earlier, Removed: list.Removed, Basis: next.Pin.Basis, StrayOf: next.Pin.StrayOf,
		FoundAt: next.Pin.FoundAt, Past: past.Rounded(),
	}
	if len(list.Members) == 1 && (config.DiscoveryURL != "" || config.DiscoveryToken != "") {
		for _, named := range next.Named {
			if !named.IsClient {
				f.Registered = member.AppendNew(f.Registered, named.URL)
			}
		}
		slices.Sort(f.Registered)
	}
	for _, half := range list.Others {
		f.Others = append(f.Others, member.Half{Members: half.Members, AskedAt: half.AskedAt})
	}
	return f
}

func (f *clusterFile) list() member.List {
	return member.List{ClusterID: f.ClusterID, Members: f.Members, PeerURLs: f.PeerURLs, Earlier: f.Earlier, Others: f.Others, Removed: f.Removed}
}

// past returns the saved marks, for the saved list.
func (f *clusterFile) past() member.Past {
	past := f.Past
	past.ClusterID = f.ClusterID
	return past.For(f.list())
}

// source returns how to ask the saved members.
func (f *clusterFile) source() choice.Source {
	saved := choice.Source{
		Name: SourceClusterFile, Kind: choice.Saved, URLs: f.PeerURLs, Given: f.Endpoints, Assumed: f.ClientURLs,
		Access: choice.Access{IsClient: len(f.ClientURLs) > 0, ServerName: f.ServerName},
	}
	switch {
	case !saved.IsClient:
	case len(f.Endpoints) > 0 && member.IsStock(member.Member{PeerURLs: f.PeerURLs}) && slices.ContainsFunc(f.ClientURLs, member.IsDefaultURL):
		saved.URLs, saved.Assumed = f.Endpoints, f.Endpoints // releases up to 2.0.0 saved localhost also for another machine's etcd
	default: // the endpoints come first, because the advertised URLs may never have worked here
		saved.URLs = member.AppendNew(slices.Clone(f.Endpoints), f.ClientURLs...)
	}
	return saved
}

func (f *clusterFile) report(path string) *FileReport {
	report := &FileReport{Path: path, Written: f.Written, Flags: f.Flags, ClusterID: f.ClusterID}
	if !f.Written.IsZero() {
		report.AgeSeconds = new(int64(time.Since(f.Written) / time.Second))
	}
	return report
}

// FileReport describes a cluster file.
type FileReport struct {
	Path       string    `json:"path"`
	Written    time.Time `json:"written,omitzero"`
	AgeSeconds *int64    `json:"age_seconds,omitempty"` // the time since Written
	// Flags are the source flags that the file was written for; "" if it is from etcd's own proxy or can't be read.
	Flags     string           `json:"flags,omitempty"`
	ClusterID member.ClusterID `json:"cluster_id"` // 0 if the file has none
}

func clusterFilePath(dataDir string) string {
	if dataDir == "" {
		return ""
	}
	return filepath.Join(dataDir, datadir.ProxyDir, datadir.ClusterFile)
}

func readClusterFile(path string) (clusterFile, error) {
	dir, err := datadir.Open(filepath.Dir(path))
	if err != nil {
		return clusterFile{}, err
	}
	defer dir.Close()
	content, err := dir.ReadFile(filepath.Base(path))
	if err != nil {
		return clusterFile{}, err
	}
	f, err := decodeClusterFile(content)
	if err != nil {
		return clusterFile{}, contentError{err}
	}
	return f, nil
}

// contentError means that the cluster file was read, and is no valid member list. After any other error, it may be intact.
type contentError struct{ error }

func decodeClusterFile(content []byte) (clusterFile, error) {
	var f clusterFile
	if err := json.Unmarshal(content, &f); err != nil {
		return clusterFile{}, fmt.Errorf("not a member list: %w", err)
	}

	var peerURLs, clientURLs []string
	for _, raw := range f.PeerURLs {
		peerURL, err := member.ParsePeerURL(raw)
		if err != nil {
			return clusterFile{}, fmt.Errorf("bad peer URL %.60q: %w", raw, err)
		}
		peerURLs = member.AppendNew(peerURLs, peerURL)
	}
	for _, raw := range f.ClientURLs {
		clientURL, err := source.ParseEndpoint(raw, false)
		if err != nil {
			return clusterFile{}, fmt.Errorf("bad client URL %w", err)
		}
		clientURLs = member.AppendNew(clientURLs, clientURL)
	}
	for i, raw := range f.Endpoints {
		var err error
		if f.Endpoints[i], err = source.ParseEndpoint(raw, false); err != nil {
			return clusterFile{}, fmt.Errorf("bad endpoint %w", err)
		}
	}

	if len(peerURLs)+len(clientURLs) == 0 {
		return clusterFile{}, errors.New("it has no PeerURLs")
	}
	f.PeerURLs, f.ClientURLs = peerURLs, clientURLs
	return f, nil
}

// clusterFileWriter writes the cluster file, unless the writer is stopped or dataDir is empty.
type clusterFileWriter struct {
	dataDir string

	mu      sync.Mutex
	stopped bool
}

func (w *clusterFileWriter) stop(stopped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = stopped
}

// write writes the file, unless only the time has changed.
func (w *clusterFileWriter) write(next clusterFile) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || w.dataDir == "" {
		return nil
	}

	next.PeerURLs, next.ClientURLs = slices.Sorted(slices.Values(next.PeerURLs)), slices.Sorted(slices.Values(next.ClientURLs))
	next.Endpoints = slices.Sorted(slices.Values(next.Endpoints))
	next.Written = next.Written.UTC().Truncate(time.Second)

	path := clusterFilePath(w.dataDir)
	last, err := readClusterFile(path)
	last.Written = next.Written
	content, _ := json.Marshal(next) // can't fail for these types
	if was, _ := json.Marshal(last); err == nil && bytes.Equal(was, content) {
		return nil
	}

	dir, err := datadir.Make(filepath.Dir(path), 0o700)
	if err == nil {
		defer dir.Close()
		err = dir.WriteFile(filepath.Base(path), content, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
