// Package scripttest runs the scripts in testdata against real etcd clusters. Main registers the
// programs that scripts can start, and Run runs a directory of scripts.
//
// Scripts can use testscript's commands and the ones below. Commands that wait for something wait
// up to a minute, so no script depends on the speed of the machine. "env" sets variables only for
// "exec". For "start", "until" and others, pass variables as arguments: start p VAR=VALUE etcdops …
//
//	start NAME [VAR=VALUE...] CMD [ARG...]  runs CMD in the background, with its output in NAME.log
//	startmany N NAME FIRST CMD [ARG...]     starts NAME1 to NAMEN together; in arguments, %n is the number and %ip the address, beginning with $IPFIRST
//	again NAME [VAR=VALUE...]               restarts a process that has exited, with the same arguments
//	restart NAME...                         sends TERM to all, waits until they have exited, and starts them again
//	signal NAME SIG                         sends INT, TERM, HUP, KILL, STOP or CONT, and waits until KILL or STOP has taken effect
//	exited NAME CODE                        waits until the process has exited, and compares its exit code; CODE is "signal" if a signal killed it
//	pid NAME VAR                            sets VAR to the process ID
//	until [!] [VAR=VALUE...] CMD [ARG...]   repeats CMD until it succeeds (with !: fails), and keeps the last output for "stdout" and "stderr"
//	untillog NAME REGEXP [COUNT]            waits until NAME.log has COUNT matches
//	cluster N [partitionable] [leader=NAME] [plain|kubeadm] [etcd=PATH] [tls=DIR] [FLAG...]
//	                                        starts members m1 to mN at $IP1 to $IPN, with client port 2379 and peer port 2380;
//	                                        sets $CLUSTER for --initial-cluster, $MEMBERS to their endpoints, and $SCHEME to http or https;
//	                                        NAME or a random member campaigns first, and usually wins
//	partition NAME                          stops all data between a member of a partitionable cluster and the others
//	heal NAME                               ends the partition of a member
//	join NAME IP ENDPOINT [plain|kubeadm] [etcd=PATH] [tls=DIR] [FLAG...]
//	                                        adds a member and starts it, as described in etcd's documentation
//	healthy NAME...                         waits until members are healthy
//	advertise NAME URL,...                  starts or restarts a member with other --advertise-client-urls
//	leader VAR FOLLOWER                     sets VAR to the name of the leader, and FOLLOWER to the name of another member
//	auth ENDPOINT [tls=DIR]                 enables authentication; root's password is "secret"
//	snapshot FILE [user=NAME:PASSWORD] [but=GLOB]... DIR...
//	                                        records the members, the files in DIR, and the script's processes and sockets
//	picture FILE CMD [ARG...]               compares an SVG with CMD's output on a terminal; -update draws it again
//	publicdir VAR                           makes a directory that every user can read
//	needs root|full-root|ipv6|hostip|PROGRAM
//	                                        skips the rest of the script if this machine lacks that: see package needs
//
// Scripts that run under a real systemd ("scripts/verify systemd") can also use:
//
//	unit NAME [VAR=VALUE...] CMD...  runs CMD, an etcdops or etcd command, as a hardened service with the data directory /var/lib/NAME
//
// With a line "#each VAR: VALUE | VALUE" at the top, the script runs once for each value, as
// TestScripts/SCRIPT/VALUE. Scripts with a line "#slow" start before the others.
//
// Each script has its own loopback addresses, $IP1 to $IP12, so it can use fixed ports. $ANYPORT is
// a port that is free on all addresses. $HOSTIP is a non-loopback address of this machine, or
// empty. For etcdops, localhost refuses connections at etcd's usual ports: see package confine.
//
// # Machines
//
// The scripts in testdata/machines need root and the programs ip and nft. A machine is a network
// namespace with its own localhost, address, firewall and $XDG_RUNTIME_DIR. All machines share the
// script's directory, so each proxy needs its own --data-dir when it is started.
//
//	machines N                              makes machines 1 to N at $IP1 to $IPN, whose firewalls let in only 2379 and 2380;
//	                                        the other addresses up to $IP12 are unused
//	firewall I open|reject|drop PORT... [from J]
//	                                        decides about packets to machine I, also on open connections; the latest rule wins
//	nat I                                   puts machine I behind NAT: the others reach it at $IPI, but its interface has $PRIVATE,
//	                                        and it can't reach $IPI itself
//	address I IP...                         replaces the addresses at which the others reach machine I; $IPI doesn't change
//	certificate PATH [server-only|client-only] [other-ca] [expired|future] [cn=NAME] [HOST...]
//	                                        writes PATH.crt and PATH.key, by default from the CA of "cluster N kubeadm"
//	new-ca FILE [LEFT]                      replaces that CA with a new one in FILE, which expires after the time LEFT
//
// The program "on" replaces itself with a program on a machine, so signals reach that program:
//
//	start p [VAR=VALUE...] on 2 etcdops proxy start …
//	exec on 2 etcdops proxy status
//
// Without "on", the programs of the test binary run on machine 0, which has the address $IP0 and no
// firewall. Other programs, such as sh, run on the host.
//
// "cluster" starts member mI on machine I, where it also listens on 127.0.0.1. "cluster N kubeadm"
// makes a cluster with auth enabled, in which clients and peers need TLS and a certificate. Each
// machine then has these files in the directory machineI: ca.crt, password, and a .crt and a .key for
// server, peer and apiserver-etcd-client. The first two are valid for mI, $IPI and localhost.
//
// So that one script can test both kinds of cluster, "on" replaces these arguments with flags for
// the machine's files. With a plain cluster, it removes them.
//
//	@client  --cacert, --cert and --key, for etcdops, etcdctl, http and load
//	@login   --user root and --password-file, for etcdops
//	@user    --user root:secret, for etcdctl and load
//	@member  etcd's TLS flags for clients and peers, such as --cert-file and --peer-cert-file
package scripttest
