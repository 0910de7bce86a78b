// Package health says what is wrong with a cluster. It does no I/O, and doesn't read the clock.
//
// Call [Judge]. It takes the [Evidence] that package collect has gathered: plain data about who answered what, which
// links are up in which direction, and when certificates end. It returns a [Verdict]. All commands and the checks before
// a promotion or demotion use that, and decide nothing themselves.
//
// judge.go says what is wrong with a member and with the cluster, and stop.go whether the cluster could go on
// without a member. restart.go adds the rules of --may-stop, and words*.go have the sentences. Package plan puts the
// remedies in order.
package health

import (
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// Evidence is what was seen of a cluster.
type Evidence struct {
	At      time.Time     `json:"asked_at"` // when the last answer arrived
	Depth   Depth         `json:"depth"`
	Members Rows          `json:"members"`
	Halves  []member.Half `json:"other_halves,omitempty"` // see member.List.Others
	Limit   Limit         `json:"-"`
	OldList bool          `json:"old_list,omitempty"` // the member list couldn't be refreshed for this reading

	ListUnconfirmed bool `json:"list_unconfirmed,omitempty"` // see member.List.IsHidden
	OnlyTLS         bool `json:"only_tls,omitempty"`         // see member.List.OnlyTLS

	Silent   []string         `json:"silent_urls,omitempty"`    // see member.List
	NotNear  []string         `json:"unasked_urls,omitempty"`   // see member.List
	IsChosen bool             `json:"cluster_chosen,omitempty"` // see member.List
	StrayOf  member.ClusterID `json:"stray_of,omitempty"`       // see member.List

	Foreign []member.Foreign `json:"other_clusters,omitempty"`  // see collect.Inspector.AddForeign
	Earlier []member.Member  `json:"earlier_members,omitempty"` // the oldest list in member.List.Earlier

	// Recovering is the name of this machine's member while "member recover" works on it, or "".
	Recovering string `json:"recovering,omitempty"`

	// Probe is nil unless the command is "members --check", or TimedOut is set.
	Probe *WriteProbe `json:"write_probe,omitempty"`
	// Alarm is nil unless auth hides the members' status, and a member has shown the alarms in another way.
	Alarm *AlarmReading `json:"alarm_reading,omitempty"`

	// The command adds these fields, which are about this machine.
	Managed         bool            `json:"-"` // another program adds the members, such as kubeadm
	RenewalRestarts bool            `json:"-"` // the managing program restarts etcd to renew certificates
	PortTaken       member.MemberID `json:"-"` // a proxy has this member's port; 0 = none
	TakenName       string          `json:"-"` // the name in the settings of a member that was only added, if another member has it
	ViaProxy        bool            `json:"-"` // a proxy was asked
	OwnTLSFails     bool            `json:"-"` // the agent knows of a fault in its own TLS files for members
	OwnFailed       bool            `json:"-"` // the agent knows why the member in Own isn't running

	// Only a running proxy knows the rest.
	Own             *Own       `json:"own_member,omitempty"`
	WritesFailSince *time.Time `json:"writes_fail_since,omitempty"` // if they fail, and the proxy saw that begin
	// RefusedAsFull is when a member last refused a client's write because the database is full. It is
	// nil if a write that needs space has succeeded since then, or a member has shown that there is no alarm.
	RefusedAsFull *time.Time `json:"refused_as_full,omitempty"`
	// TimedOut is when a client's write last timed out. It is nil if a write or a WriteProbe has succeeded since then.
	TimedOut *time.Time `json:"write_timed_out,omitempty"`
	// These fields say who has answered instead of the members, if the last search for the members has failed.
	WrongCluster *member.WrongClusterError `json:"wrong_cluster,omitempty"`
	OnlyRemoved  *member.OnlyRemovedError  `json:"only_removed,omitempty"`
}

// AlarmReading is what one member has said about the cluster's alarms.
type AlarmReading struct {
	Kind string    `json:"kind,omitempty"` // remote.AlarmNoSpace, remote.AlarmCorrupt, or "" if there is no alarm
	At   time.Time `json:"at"`             // when the member was asked
}

// Own is the member that the proxy on this machine has become.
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

// Limit says why a caller who can only ask a proxy doesn't know the other members.
type Limit int

// The limits.
const (
	NoLimit Limit = iota
	NeedsLogin
	NeedsCertificates
)

// The roles of a member.
const (
	RoleVoter   = "voter"
	RoleLearner = "learner"
)

// DBSizeUnknown is the DBSize of a member that has shown it neither in its status nor in its metrics.
const DBSizeUnknown = -1

// Row is the evidence about one member.
type Row struct {
	ID       member.MemberID `json:"id"`
	Name     string          `json:"name"`   // "unstarted" if it has none
	Status   string          `json:"status"` // [member.Healthy], …
	Serves   bool            `json:"serves"` // it is healthy, apart from the cluster's alarms
	Leader   bool            `json:"leader"` // according to the member itself
	LeaderID member.MemberID `json:"leader_id,omitempty"`
	Role     string          `json:"role"`    // RoleVoter or RoleLearner
	Version  string          `json:"version"` // "" = unknown

	// ClusterVersion is the version whose features the cluster uses, as the member reports it, such as "3.5.0"; "" = unknown.
	ClusterVersion string `json:"cluster_version,omitempty"`
	// Downgrading means that a downgrade is enabled. Only etcd 3.6 and later report that.
	Downgrading bool `json:"downgrading,omitempty"`

	DBSize    int64  `json:"db_size"`   // bytes allocated, or DBSizeUnknown
	DBInUse   int64  `json:"db_in_use"` // bytes that a defragmentation would leave; 0 = unknown
	DBQuota   int64  `json:"db_quota"`  // bytes; 0 = unknown
	RaftTerm  uint64 `json:"raft_term"`
	RaftIndex uint64 `json:"raft_index"` // the index of the last committed entry

	// RaftAppliedIndex is the index of the last entry that the member has applied; 0 = unknown, as with etcd before
	// 3.4.
	RaftAppliedIndex uint64 `json:"raft_applied_index"`
	Revision         int64  `json:"revision"` // the revision of the member's data; 0 = unknown

	PeerURLs   []string `json:"peer_urls"`
	ClientURLs []string `json:"client_urls"`

	Alarms []remote.Alarm `json:"alarms"` // the cluster's alarms, as reported by this member

	Used      bool       `json:"used"`           // whether the proxy sends requests to it
	Why       prose.Text `json:"why"`            // why the proxy doesn't
	Reason    string     `json:"reason"`         // why the member isn't healthy, or why fields are unknown
	Skew      string     `json:"skew,omitempty"` // names a member whose version differs by more than one minor version
	NeedsUser bool       `json:"needs_user"`     // fields are unknown, because auth is enabled and there is no user, or a wrong one

	Failing []member.FailingCall `json:"failing_calls,omitempty"` // the calls that fail for the running proxy's clients

	Problem Code       `json:"problem,omitempty"` // only DataDiffers leaves a member healthy
	Since   *time.Time `json:"since,omitempty"`   // when it stopped being healthy, if the running proxy saw that

	Auth        bool         `json:"auth,omitempty"`                 // it has refused a request without a user
	ClockOffset int64        `json:"clock_offset_seconds,omitempty"` // how far its clock is ahead, if that is certainly more than a second
	Certificate *Certificate `json:"certificate,omitempty"`          // the certificate at its client URL; nil without TLS

	WantsCertificate bool `json:"wants_client_certificate,omitempty"` // it has asked for a client certificate in the TLS handshake

	AnsweredAt string          `json:"answered_at,omitempty"`      // a client URL; "" if there was no answer
	AnsweredBy member.MemberID `json:"-"`                          // the same as ID, unless that is unknown
	Fallback   string          `json:"fallback,omitempty"`         // the URL at which it answered, if not at its own; see member.List.Fallbacks
	GRPCOnly   bool            `json:"grpc_only,omitempty"`        // it serves no HTTP at its client URL
	LocalURL   bool            `json:"local_client_url,omitempty"` // it can't be asked, because its client URLs only work on its own machine

	// AdvertisesProxy means that its client URLs lead back to the proxy that was asked. LocalURL is then set, too.
	AdvertisesProxy bool `json:"advertises_proxy,omitempty"`

	// IsElsewhere means that it is the stock etcd of another machine: see member.Member.
	IsElsewhere bool `json:"elsewhere,omitempty"`

	Observation

	Promoting bool `json:"promoting,omitempty"` // the proxy that was asked is becoming this member, or leaving it

	// ForcedBy says where this machine's member has force-new-cluster in the settings for its next start, or is "".
	ForcedBy string `json:"force_new_cluster,omitempty"`

	// NewPeerURLs are the peer URLs in the settings of this machine's member, if it listens there and not at PeerURLs.
	NewPeerURLs []string `json:"-"`
	// LostAddress is set if this machine's member runs without serving, and its machine has lost its address. It says so.
	LostAddress prose.Text `json:"-"`

	OtherClusterID       member.ClusterID `json:"other_cluster_id,omitempty"`       // the other cluster that answers at one of its URLs, if any
	OtherClusterRevision int64            `json:"other_cluster_revision,omitempty"` // 0 unless the other cluster has answered at a client URL
	OtherClusterServed   bool             `json:"other_cluster_served,omitempty"`   // its peer port shows that the other cluster has had a quorum
	Stray                bool             `json:"stray,omitempty"`                  // its peer port shows that the other cluster has only one member
	IsFork               bool             `json:"fork,omitempty"`                   // the other cluster is the member itself, without its data: see member.Past.IsFork
	WasFork              bool             `json:"was_fork,omitempty"`               // it doesn't serve, and was a fork when it last answered
	OtherMembers         []member.Member  `json:"-"`                                // the member list at that peer port; nil if a proxy was asked

	// Only package collect uses the rest, between its requests.
	ServerName    string `json:"-"` // the name that the certificate at AnsweredAt must have; "" = the host
	MetricsURL    string `json:"-"` // one of collect.Inspector.MetricsURLs, if the member is read there
	LaterRevision int64  `json:"-"` // the revision in a response after the status; 0 = unknown
	ReadTerm      uint64 `json:"-"` // the raft term in which the member has served the read
	FailedTLS     bool   `json:"-"` // whether the member is unreachable because of a TLS error
}
