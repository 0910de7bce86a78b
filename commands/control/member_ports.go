package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
)

// MemberPort is an address at which a proxy has found an etcd member that etcdops doesn't run.
type MemberPort struct {
	Address netip.AddrPort `json:"address"` // the address of the member's socket, so it may be a wildcard
	At      time.Time      `json:"at"`      // when the member was found

	// The other fields describe the member that was last seen there. They are empty if 0.4.0 wrote the entry, or if the
	// member didn't identify itself.
	ClusterID member.ClusterID `json:"cluster_id,omitzero"`
	MemberID  member.MemberID  `json:"member_id,omitzero"`
	PeerURLs  []string         `json:"peer_urls,omitempty"` // only for comparing them with a member list
	Inode     uint32           `json:"inode,omitzero"`      // the inode of the socket that was asked
}

// HasIDs reports whether the member and its cluster are known. Otherwise, no member list can end the entry.
func (p MemberPort) HasIDs() bool { return p.ClusterID != 0 && p.MemberID != 0 }

// MemberPorts is the record of the addresses that the proxy of a data directory leaves to a member, also while that
// member is down. The proxy may be running at other addresses.
type MemberPorts []MemberPort

const memberPortsName = "member-ports.json"

// MemberPortsPath returns the path of the record in a data directory.
func MemberPortsPath(dataDir string) string {
	return filepath.Join(dataDir, datadir.StateDir, memberPortsName)
}

// ReadMemberPorts returns the record of a data directory, or nil if this user can't see one. An error means that the
// file exists, but can't be read. Apart from PeerURLs, root may use any user's record: it has no paths and no names.
func ReadMemberPorts(dataDir string) (MemberPorts, error) {
	if !datadir.Exists(MemberPortsPath(dataDir)) {
		return nil, nil
	}

	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	text, err := dir.ReadFile(memberPortsName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	var record MemberPorts
	if err := json.Unmarshal(text, &record); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", MemberPortsPath(dataDir), err)
	}
	for _, port := range record {
		if !port.Address.IsValid() || port.Address.Addr().Zone() != "" {
			return nil, fmt.Errorf("%s is damaged: an address is invalid", MemberPortsPath(dataDir))
		}
	}
	return record, nil
}

// Write replaces the record, or deletes it if it is empty. The caller must hold the directory's lock.
func (m MemberPorts) Write(dataDir string) error {
	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir))
	if err != nil {
		return err
	}
	defer dir.Close()
	if len(m) == 0 {
		return dir.Remove(memberPortsName)
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return dir.WriteFile(memberPortsName, append(text, '\n'), 0o600)
}
