package control

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/proxy/admin"
)

// Registration is the content of the file that other commands use to find a running proxy.
type Registration struct {
	PID              int       `json:"pid"`
	DataDir          string    `json:"data_dir"`
	Control          string    `json:"control"` // path of the control socket
	ListenClientURLs []string  `json:"listen_client_urls"`
	Started          time.Time `json:"started"`
	Network          string    `json:"network,omitempty"` // the network namespace where its addresses are valid; "" if unknown
	// ReadOnly tells the proxy's mode to users who can't ask the proxy.
	ReadOnly bool `json:"read_only,omitempty"`

	ClusterID member.ClusterID `json:"cluster_id,omitempty"` // the ID can change, so it is announced, but isn't in the file

	Mode      string `json:"-"` // Status.Mode, or "unknown" if the proxy doesn't answer
	IsMember  bool   `json:"-"` // etcd has replaced the proxy
	Forbidden bool   `json:"-"` // the proxy belongs to another user, so its control socket can't be used
	Unit      string `json:"-"` // its systemd service, or ""
	UID       int    `json:"-"` // its user, if it was found in the process table
	named     bool   // see Client.Named
}

// Client returns a client for the proxy.
func (r *Registration) Client() *Client {
	return &Client{Path: r.Control, Named: r.named, serviceUser: r.UID}
}

// Named returns the proxy in a data directory that the operator has named. It may not be running.
func Named(dataDir string) *Registration {
	return &Registration{DataDir: dataDir, Control: Socket(dataDir), named: true}
}

// Register lets other commands find this process, until unregister is called. It announces the process, and
// writes a file into a run directory. It only fails if neither is possible.
func Register(runDir string, status admin.Status, clusterID func() member.ClusterID) (unregister func(), err error) {
	dataDir, _ := filepath.Abs(status.DataDir) // can't fail: the data directory is open
	r := Registration{
		PID: os.Getpid(), DataDir: dataDir, Control: Socket(dataDir), ListenClientURLs: status.ListenClientURLs,
		Started: status.Started, Network: networkNamespace(), ReadOnly: status.Mode == "readonly",
	}

	text, _ := json.Marshal(r)
	name := fmt.Sprintf("%.8x.json", sha256.Sum256([]byte(dataDir)))
	dir, err := datadir.Make(runDir, 0o755)
	if err == nil {
		defer dir.Close()
		err = dir.WriteFile(name, append(text, '\n'), 0o644)
	}

	remove := func() { _ = datadir.Delete(filepath.Join(runDir, name)) }
	stop, announceErr := announce(r, clusterID)
	if announceErr != nil {
		return remove, err
	}
	return func() { remove(); stop() }, nil
}

// RunDirs returns the directories where proxies register: the user's runtime directory first.
func RunDirs(getenv func(string) string) []string {
	var dirs []string
	d := getenv("XDG_RUNTIME_DIR")
	if info, err := os.Stat(d); filepath.IsAbs(d) && (err != nil || datadir.Trusted(info)) { // after sudo -E, it belongs to another user
		dirs = append(dirs, filepath.Join(d, "etcdops"))
	}
	return append(dirs, "/run/etcdops")
}

// If a proxy doesn't answer within registeredTimeout, it still counts as running.
const registeredTimeout = 2 * time.Second

// Registered returns the proxies that are running in this network namespace, from the first
// directory in dirs that lists any. It ignores the files of dead proxies, and files that a user
// other than root or the current one could have written.
func Registered(ctx context.Context, dirs []string) []*Registration {
	for _, path := range dirs {
		dir, err := datadir.Open(path)
		if err != nil {
			continue
		}
		defer dir.Close()
		info, err := dir.Lstat(".")
		if err != nil || !datadir.Trusted(info) {
			continue
		}

		names, _ := dir.Names()
		names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, datadir.TempSuffix) })
		found := make([]*Registration, len(names))
		var asking sync.WaitGroup
		for i, name := range names {
			asking.Go(func() { found[i] = registered(ctx, dir, name) })
		}
		asking.Wait()
		if found = slices.DeleteFunc(found, func(r *Registration) bool { return r == nil }); len(found) > 0 {
			return found
		}
	}
	return nil
}

// registered reads one registration. It returns nil if the proxy is no longer running.
func registered(ctx context.Context, dir *datadir.Dir, name string) *Registration {
	file, err := dir.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer file.Close()

	var r Registration
	text, err := datadir.ReadAll(file)
	isInvalid := err != nil || json.Unmarshal(text, &r) != nil || strings.TrimSpace(r.Control) == ""
	if isInvalid || (r.Network != "" && r.Network != networkNamespace()) {
		return nil
	}

	if !r.Ask(ctx) {
		return nil
	}
	info, err := file.Stat()
	if err != nil || (r.Forbidden && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()) {
		return nil // our proxy has exited, and the socket now belongs to another user
	}
	return &r
}

// Ask sets the fields that the proxy reports, and Forbidden. It reports whether the proxy may be running.
func (r *Registration) Ask(ctx context.Context) bool {
	ctx, cancel := context.WithTimeoutCause(ctx, registeredTimeout, ErrNoAnswer)
	defer cancel()
	report, err := r.Client().Report(ctx)
	r.Mode = "unknown"
	if err == nil {
		r.SetStatus(&report.Status)
	}
	r.Forbidden = errors.Is(err, os.ErrPermission)
	return !IsNotRunning(err)
}

// SetStatus sets the fields that the proxy reports.
func (r *Registration) SetStatus(s *admin.Status) {
	r.Mode, r.ListenClientURLs, r.ClusterID = s.Mode, s.ListenClientURLs, s.ClusterID
	r.PID = cmp.Or(r.PID, s.PID)
	r.IsMember = promote.Phase(s.Phase).IsMember()
}

// networkNamespace returns the ID of this process's network namespace: namespaces(7).
func networkNamespace() string {
	name, _ := os.Readlink("/proc/self/ns/net")
	return name
}
