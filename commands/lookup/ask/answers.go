package ask

import (
	"cmp"
	"context"

	"etcdops/commands/config"
	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/commands/maintenance"
	"etcdops/commands/platform"
	"etcdops/discover"
	"etcdops/discover/health"
	"etcdops/discover/health/measure"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/proxy/admin"
)

// Members is the evidence about a cluster, and who has collected it.
type Members struct {
	control.Members
	Through  string     // the target, as the screen names it
	HasProxy bool       // the target is an agent
	NamedDir string     // see local.Agent
	Note     prose.Text // what this user can't see, or ""

	Caller     maintenance.Caller // the way to call the members, by the same route as the question
	Login      remote.Credentials // the login with which the members were asked; may be empty
	ServerName string             // the name that this command expects in their certificates; "" = the host
	// NeedsEndpoints means that "defrag" might refuse this way to the cluster, so advice must name a member.
	NeedsEndpoints bool
	LacksEtcdctl   bool // see local.Machine

	File     *platform.Etcd     // etcd's settings file in which the cluster was found, or nil
	Platform *platform.Platform // the platform of this machine's member, or else of File; may be nil
	Blocker  *Blocker           // nil unless a proxy has the port of this machine's member

	// EtcdConfig is the platform.Etcd.ConfigFile of that member. Advice assumes that the others are set up alike.
	EtcdConfig string

	// WhyNoStart is the result of platform.Etcd.WhyNoStart, if the member that IsInFile doesn't run.
	WhyNoStart prose.Text

	IsFileHere bool // the member's file is in a platform's place, so it isn't a copy from another machine

	// LacksFileMember means that File describes a member of a cluster, and this cluster doesn't list that member.
	LacksFileMember bool
	// Stray is the member that has answered first, alone, if the search has chosen the cluster that lists it instead. It
	// is nil if that member has shown that it has never stored a key, because nobody can mean it then.
	Stray  *member.Member
	Search *discover.Resolution // how this process has found the cluster; nil if it has asked an agent
	Guard  *config.Guard        // the protection for TLSFiles

	fileID member.MemberID // the member that a file describes, or 0
}

// IsInFile reports whether etcd's settings file describes this member.
func (answer *Members) IsInFile(m *health.Row) bool { return m.ID != 0 && m.ID == answer.fileID }

// List returns the members whose IDs are known. It is empty if auth hides the member list.
func (answer *Members) List() (members []member.Member) {
	for _, row := range answer.Evidence.Members {
		if row.ID != 0 {
			members = append(members, memberOf(&row))
		}
	}
	return members
}

// ProbeWrites adds a health.WriteProbe to the evidence. It only returns an error if it is interrupted: the verdict says
// if the probe wasn't possible.
func (answer *Members) ProbeWrites(ctx context.Context) error {
	agents := answer.Probe // it may be up to a refresh interval old
	answer.Probe = nil
	leader := health.Judge(answer.Evidence).ToProbe()
	if leader == nil {
		answer.Probe = cmp.Or(agents, new(health.WriteProbe))
		return nil
	}
	result, err := answer.Caller.Call(ctx, maintenance.Request{
		Operation: maintenance.ProbeWrites, ClusterID: answer.ClusterID, Member: leader.ID, URL: leader.AnsweredAt, User: answer.Login,
	})
	answer.Probe = &health.WriteProbe{Done: err == nil, Failure: result.Failure}
	return ctx.Err()
}

// Measurement is the result of Asker.Measure.
type Measurement struct {
	measure.Measurement
	Hint       prose.Text // how to measure the members that couldn't be measured; "" if that is unknown
	ConfigFile string     // etcd's file in which the cluster was found, or ""
}

// Discovery is the result of Asker.Discover.
type Discovery struct {
	control.Discovery
	Origin string // a sentence that says who has searched, or ""
	Note   string // what this user can't see, or ""

	// These are only set if a platform's file has named the cluster.
	ConfigFile string
	TLSFiles   remote.TLSFiles
	HasAgent   bool // a proxy runs here, or the service has a member
	Swappable  bool // another user could replace one of TLSFiles with a link
	HasPackage bool // the service is installed
}

// Status is what an agent reports about itself and its cluster.
type Status struct {
	admin.Report
	State   control.State // empty if Limited
	Cluster *Members      // nil, or without members, if the agent has found none
	Agent   *local.Agent
	Limited bool   // only the client URL was asked, so there are no counters
	Note    string // what this user can't see, or ""
}
