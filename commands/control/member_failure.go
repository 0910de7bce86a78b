package control

import (
	"encoding/json"
	"path/filepath"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// MemberFailure says why the etcd of a promoted member isn't running.
type MemberFailure struct {
	Reason  prose.Text `json:"reason"`
	Hint    prose.Text `json:"hint"`
	At      time.Time  `json:"at"`      // the time of the last attempt
	Retries bool       `json:"retries"` // the agent is running, and tries again
}

// Describe returns the words that follow the member's name.
func (f *MemberFailure) Describe() prose.Text {
	if f.Retries {
		return "can't start yet: " + f.Reason
	}
	return "has stopped: " + f.Reason
}

// OwnAnswers reports whether the member on this machine has answered, so its last failure is over.
func (m *Members) OwnAnswers() bool {
	if m.Own == nil || m.Own.Silent {
		return false
	}
	row := m.Members.ByID(m.Own.ID)
	return row != nil && (row.Status == member.Healthy || row.Status == member.Unhealthy)
}

// FailedMember is what an agent leaves in its data directory if it ends because etcd has failed. With it, commands
// can say why, and ask the cluster in the agent's place.
type FailedMember struct {
	MemberFailure
	Own *health.Own `json:"own_member"`
	// Settings are flags of "proxy start" that find the cluster, with its remote.TLSSettings.
	Settings map[string]string `json:"settings"`
}

const failedMemberName = "failure.json"

// FailedMemberPath returns the path of the file in a data directory.
func FailedMemberPath(dataDir string) string {
	return filepath.Join(dataDir, datadir.StateDir, failedMemberName)
}

// Write writes the file. The caller must hold the directory's lock.
func (f *FailedMember) Write(dataDir string) error {
	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir))
	if err != nil {
		return err
	}
	defer dir.Close()
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return dir.WriteFile(failedMemberName, append(text, '\n'), 0o600)
}

// ReadFailedMember returns nil if there is no such file, or if it is damaged. The file names other files, so it isn't
// read if it belongs to another user: see datadir.AsOwner.
func ReadFailedMember(dataDir string) *FailedMember {
	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir))
	if err != nil {
		return nil
	}
	defer dir.Close()
	if info, err := dir.Lstat("."); err != nil || !datadir.Trusted(info) {
		return nil
	}

	f := new(FailedMember)
	if text, err := dir.ReadFile(failedMemberName); err != nil || json.Unmarshal(text, f) != nil {
		return nil
	}
	return f
}
