package health

// Action is the kind of a step in a plan. docs/reference/json.md has the same list for programs.
type Action string

// The actions that are done by hand. Their commands only help to find out how.
const (
	Start                  Action = "start"                    // start etcd on these members, with their data
	FreePort               Action = "free_port"                // stop the proxy that has the member's port, and start etcd
	Reach                  Action = "reach"                    // switch their machines on, or let this machine reach their client URLs
	Examine                Action = "examine"                  // find out on their machines why they don't serve: process, disk, peer ports, log
	OpenPeerPorts          Action = "open_peer_ports"          // let the first member and the others connect to each other's peer URLs
	RenewPeerCertificate   Action = "renew_peer_certificate"   // replace the files in --peer-cert-file and --peer-key-file
	RenewCertificate       Action = "renew_certificate"        // replace the files in --cert-file and --key-file
	RenewClientCertificate Action = "renew_client_certificate" // give this machine a certificate that they accept
	RenewFile              Action = "renew_file"               // replace a certificate or a CA in one of this machine's files
	ChooseAccess           Action = "choose_access"            // check the clients of this machine's open URLs, or set --open-to
	ChangeCertificateName  Action = "change_certificate_name"  // give the proxy a certificate with another common name, or none
	SetClock               Action = "set_clock"                // without members, this machine's
	Rename                 Action = "rename"                   // restart it with another --name
	RestartWatchers        Action = "restart_watchers"         // restart the programs that watch keys or log in, and then run accept-cluster
	Restart                Action = "restart"                  // restart it with the same settings
	RemoveSetting          Action = "remove_setting"           // take force-new-cluster out of its settings
	Rejoin                 Action = "rejoin"                   // let it join with an empty data directory, under its own service
	Replace                Action = "replace"                  // promote a proxy with --replace
	StopMember             Action = "stop"                     // stop etcd there, and keep it from starting with its data
	ChooseData             Action = "choose_data"              // find out whose data is wrong
	ChooseHalf             Action = "choose_half"              // keep one half of a split cluster
	Recover                Action = "recover"                  // make this survivor a cluster of one; without a member, find it first
	Grow                   Action = "grow"                     // promote proxies
	DiscardData            Action = "discard_data"             // make this machine a proxy again
)

// The actions that their commands do.
const (
	Wait           Action = "wait"
	Ask            Action = "ask"         // in another way, which shows more
	MoveLeader     Action = "move_leader" // from the first member to the second
	Remove         Action = "remove"
	PromoteLearner Action = "promote_learner"
	SetPeerURL     Action = "set_peer_url"
	MakeRoom       Action = "make_room"
	Disarm         Action = "disarm"
	AcceptCluster  Action = "accept_cluster"
)
