package health

import "etcdops/discover/member"

// Own is the member that the proxy on this machine has become. An earlier release only reports ID, PeerURLs and
// DataDir.
type Own struct {
	ID         member.MemberID `json:"id"`
	PeerURLs   []string        `json:"peer_urls"` // the peer URLs that etcd is started with
	DataDir    string          `json:"data_dir"`
	PID        int             `json:"pid,omitempty"` // the agent's process ID
	Name       string          `json:"name,omitempty"`
	ClientURLs []string        `json:"client_urls,omitempty"` // the client URLs that the member advertises
	WALDir     string          `json:"wal_dir,omitempty"`
	Etcd       []string        `json:"etcd,omitempty"`    // the program, and its arguments before etcd's flags
	Version    string          `json:"version,omitempty"` // the version of the running etcd; "" if unknown
	Backup     string          `json:"backup,omitempty"`  // the directory in DataDir for the next recovery's copy
	Silent     bool            `json:"silent,omitempty"`  // the agent's own etcd doesn't answer, whoever answers at the member's URLs
	// Start is a command that starts the agent again, in the same directory and with the same variables. It is nil if
	// it could contain a password.
	Start []string `json:"start,omitempty"`
}
