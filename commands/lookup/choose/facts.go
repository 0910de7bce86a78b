package choose

// Command is a kind of command.
type Command int

// The kinds of commands. They all follow the same list, but not all of them read each entry.
const (
	// Members is "members", also with --check, --may-stop or --measure.
	Members Command = iota
	// Discover shows a proxy's search, so it tries all sources in the settings, as a proxy would.
	Discover
	// Defrag changes the cluster. It stands for "member recover" too, which only shares the check for empty flags.
	Defrag
	// Etcdctl may change the cluster, or replace a backup. It stands for "backup" too. etcdctl reads its own --endpoints and ETCDCTL_ENDPOINTS, so with
	// one of those, the list only chooses the TLS files.
	Etcdctl
	// EtcdctlRead is Etcdctl with a command that changes neither the cluster nor a backup, such as get.
	EtcdctlRead
	// SmokeTest needs a proxy, or else --endpoints or ETCD_ENDPOINTS. It reads no other source, and no config file's.
	SmokeTest
	// Status needs a proxy, and reads no source. It stands for promote, demote, clients, requests and accept-cluster too.
	Status
)

// Changes reports whether the command belongs to a program that changes clusters, and so has Rivals.
func (c Command) Changes() bool { return c == Defrag || c == Etcdctl || c == EtcdctlRead }

// NeedsProxy reports whether the command has no use for an etcd that etcdops doesn't run.
func (c Command) NeedsProxy() bool { return c == SmokeTest || c == Status }

// Facts are all that the choice depends on. A source is a setting that says where a cluster is: endpoints,
// initial-cluster, or one for discovery. The fields for a source that the command doesn't read are false.
type Facts struct {
	Command Command

	SourceFlag     bool   // a flag is a source
	EndpointsFlag  bool   // --endpoints is among those flags
	SourceVariable bool   // an ETCD_ variable is a source; ETCD_ENDPOINTS only counts if no other kind of source is set
	Config         Config // the file in --config-file, or else in ETCD_CONFIG_FILE

	DataDirFlag     bool // --data-dir is set
	DataDirVariable bool // ETCD_DATA_DIR is set
	DataDirIsOurs   bool // etcdops has used the directory in that flag, or else in that variable or in the key data-dir
	InDemo          bool // the command runs inside "etcdops demo", and no flag or changed variable chooses something else
	HasSearchFlags  bool // there are other flags than --data-dir, and no --config-file

	EtcdctlCluster bool // ETCDCTL_ENDPOINTS or ETCDCTL_DISCOVERY_SRV is set
	EtcdctlFiles   bool // ETCDCTL_CACERT, ETCDCTL_CERT or ETCDCTL_KEY is set
	HasTLSFiles    bool // those variables or the settings have TLS files for the members

	Machine // only needed if DependsOnMachine
}

// Config is a config file. The zero value means that there is none.
type Config struct {
	IsFlag    bool // it is in --config-file
	HasSource bool // a proxy would find a source in it
	Owner     Owner
}

// Owner says whose settings a config file has. etcd and a proxy share many keys.
type Owner int

// The owners.
const (
	OfProxy        Owner = iota // also if there is no file
	OfEtcd                      // a manifest, a file of variables, or YAML that is of no use to a proxy
	OfEither                    // YAML that would work for both, so only the member list can tell
	OfEtcdOrBroken              // YAML that a proxy would refuse: etcd's, or a proxy's with a mistake
)

// Machine is what runs on this machine, or is installed there. "Proxy" includes a promoted one.
type Machine struct {
	Proxies           int  // the number of running proxies that this user may ask
	ProxyIsOtherUsers bool // the chosen proxy is another user's, so this user only reaches its client URL

	IsProxyBlocked bool // a proxy runs, but can't start yet, or doesn't answer this user
	IsProxyUnused  bool // that proxy can't start, and has never had a cluster, or has found a member at its port

	ServiceHasMember bool // the packaged service has a promoted member's data
	ServiceHasFailed bool // it has stopped because that member can't start

	Files []File // in the order of the platforms: kubeadm, RKE2, k3s, kubespray, RHEL, Debian, and then the API server
}

// File is a file in which a platform, such as kubeadm or Debian's package, keeps the settings of etcd or of its client.
type File struct {
	Path         string
	IsMember     bool // it has a member's settings, rather than a client's
	Data         Data
	Identifies   bool // it has a name or a URL that tells its cluster from others; etcd's defaults don't
	IsEmpty      bool // it has only comments, as after the installation of a package
	IsUnreadable bool // it can't be read, so the other fields are false
}

// Data is what is in the data directory of a member's file.
type Data int

// The states of a data directory.
const (
	DataUnknown Data = iota // the file doesn't name the directory, or that is closed to this user
	DataPresent             // it has a member
	DataGone
)
