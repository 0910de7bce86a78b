package choice

import "testing"

// TestRules has situations for each rule, in the order of rules.go. site_test.go has the lines that they can use. The
// line "refresh gives a b c (first answer)" searches with the Purpose "refresh", and expects that list and that Rule.
func TestRules(t *testing.T) {
	playAll(t, []situation{
		// The pin.
		{"the first list pins its cluster, until the operator accepts another", `
			--initial-cluster a
			a serves
			refresh gives a (first answer)
			a serves as cluster 2
			refresh gives an error: wrong cluster
			the proxy restarts
			refresh gives an error: wrong cluster
			accept cluster 3 gives an error: wrong cluster
			accept cluster 2 gives a (first answer); cluster 2
			refresh gives a (first answer); cluster 2`},
		{"the cluster file pins nothing if any cluster is allowed", `
			--initial-cluster a
			--cluster-id any
			a serves
			refresh gives a (first answer)
			a serves as cluster 2
			the proxy restarts
			refresh gives a (first answer); cluster 2`},
		{"a cluster that doesn't match a member's settings only counts if it is pinned", `
			--endpoints a
			a serves
			a doesn't match the settings
			resolve gives an error: no member
			--cluster-id 1
			resolve gives a (first answer)`},
		{"another cluster's answer is passed over", `
			--initial-cluster a b
			--cluster-id 2
			a serves
			b serves as cluster 2
			compare gives b (first answer); cluster 2; also finds cluster 1`},
		{"ETCD_ENDPOINTS only counts if it lists a configured peer", `
			--initial-cluster a
			ETCD_ENDPOINTS b
			b serves
			resolve gives an error: no member
			a b serve
			a is off
			resolve gives a b (first answer)
			b has auth
			resolve gives an error: no member
			--cluster-id 1
			resolve gives b:2379 (first answer); hidden`},
		{"a mistyped URL beside correct ones moves no proxy", `
			--endpoints a b c
			a b c serve
			d serves as cluster 2
			refresh gives a b c (first answer)
			the proxy restarts with other flags:
			--endpoints d b c
			compare gives a b c (first answer); also finds cluster 2
			refresh gives a b c (first answer)`},
		{"not even while the saved members are silent", `
			--initial-cluster a b c
			a b c serve
			d serves as cluster 2
			refresh gives a b c (first answer)
			a b c are off
			the proxy restarts with other flags:
			--endpoints d b c
			refresh gives an error: wrong cluster
			a b c serve
			refresh gives a b c (first answer)`},
		{"or if a later source leads to the other cluster", `
			--initial-cluster a b c
			a b c serve
			d serves as cluster 2
			refresh gives a b c (first answer)
			a b c are off
			the proxy restarts with other flags:
			--initial-cluster b c
			--endpoints d
			refresh gives an error: wrong cluster`},
		{"a restart with the correct URLs is enough, even if some are silent", `
			--endpoints d b c
			d serves as cluster 2
			d has auth
			refresh gives d:2379 b:2379 c:2379 (first answer); cluster 2; hidden
			a b c serve
			c is off
			the proxy restarts with other flags:
			--endpoints a b c
			refresh gives a b c (first answer)`},
		{"or if a new cluster answers at all the saved members' URLs", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			a b c serve as cluster 2
			the proxy restarts with other flags:
			--initial-cluster a b
			refresh gives a b c (first answer); cluster 2`},
		{"or if any cluster is allowed", `
			--initial-cluster a
			a serves
			d serves as cluster 2
			refresh gives a (first answer)
			the proxy restarts with other flags:
			--initial-cluster d a
			--cluster-id any
			refresh gives d (first answer); cluster 2`},

		// A stray member.
		{"a new proxy passes over a stray member", `
			--initial-cluster a b c
			a b c serve
			a serves as cluster 2
			refresh gives a b c (first answer); passes over a stray member`},
		{"so does a proxy whose cluster file is for other flags", `
			--initial-cluster a
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			a b c serve
			a serves as cluster 2
			the proxy restarts with other flags:
			--initial-cluster a b c
			refresh gives a b c (first answer); passes over a stray member`},
		{"even if the stray member was stopped first", `
			--initial-cluster a
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			a b c serve
			a is off
			the proxy restarts with other flags:
			--initial-cluster a b c
			refresh gives a b c (first answer)`},
		{"or if auth hides the others' list", `
			--endpoints a
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			a b c serve
			b c have auth
			a serves as cluster 2
			the proxy restarts with other flags:
			--endpoints b c a
			refresh gives b:2379 c:2379 a:2379 (first answer); hidden`},
		{"a higher revision doesn't help a stray member, because a restore raises it", `
			--initial-cluster a b c
			a b c serve
			a serves as cluster 2
			a has a higher revision
			refresh gives a b c (first answer); passes over a stray member`},
		{"a member that has never stored a key loses to a cluster without a quorum", `
			--initial-cluster a b c
			b lists a b c, without a quorum
			a serves as cluster 2
			a has never stored a key
			refresh gives a b c (first answer); passes over a stray member`},
		{"and to a cluster that hides its list", `
			--endpoints a b c
			a b c serve
			b c have auth
			a serves as cluster 2
			a has never stored a key
			resolve gives a:2379 b:2379 c:2379 (first answer); hidden; passes over a stray member
			refresh gives a:2379 b:2379 c:2379 (first answer); hidden; passes over a stray member`},
		{"but not to an unrelated cluster", `
			--initial-cluster a b
			a serves as cluster 2
			a has never stored a key
			b c serve
			refresh gives a (first answer); cluster 2`},
		{"a member with keys doesn't lose to a cluster that has never stored one", `
			--initial-cluster a b c
			a b c serve
			b c have never stored a key
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			refresh gives a (first answer); cluster 2`},
		{"or to one that hides its list", `
			--endpoints a b c
			a b c serve
			b c have auth
			a serves as cluster 2
			refresh gives a (first answer); cluster 2`},
		{"or to one without a quorum", `
			--initial-cluster a b c
			a b c serve
			a serves as cluster 2
			b c have no quorum
			b c have a higher revision
			refresh gives a (first answer); cluster 2`},
		{"or to one that doesn't list it", `
			--initial-cluster a b c
			a serves as cluster 2
			b c serve
			b c have a higher revision
			refresh gives a (first answer); cluster 2`},
		{"--cluster-id may choose a stray member", `
			--initial-cluster a b c
			--cluster-id 2
			a b c serve
			a serves as cluster 2
			compare gives a (first answer); cluster 2; is a stray member of cluster 1`},
		{"a proxy that follows a stray member keeps it, unless the other cluster has a higher revision", `
			--initial-cluster a b c
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			a b c serve
			a serves as cluster 2
			refresh all gives a (first answer); cluster 2
			foreign gives nothing; is a stray member of cluster 1
			refresh gives a (first answer); cluster 2
			that has asked a:2380, b:2380, c:2380, the revision at b, the revision at a, the revision at c
			b c have a higher revision
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1
			accept cluster 1 gives a b c (first answer)`},
		{"that refusal outlasts the other cluster and a restart, and so does the choice that ends it", `
			--initial-cluster a b c
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			a b c serve
			b c have a higher revision
			a serves as cluster 2
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1
			b c are off
			the proxy restarts
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1
			the proxy restarts with other flags:
			--initial-cluster a b c d
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1
			accept cluster 2 gives a (first answer); cluster 2
			a b c serve
			b c have a higher revision
			a serves as cluster 2
			the proxy restarts
			refresh gives a (first answer); cluster 2
			the proxy restarts with other flags:
			--initial-cluster b a
			refresh gives a (first answer); cluster 2`},
		{"a hidden list with a higher revision has the same effect, and --cluster-id is a choice too", `
			--endpoints a b c
			a b c serve
			b c have auth
			b c have a higher revision
			a serves as cluster 2
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1
			the proxy restarts
			--cluster-id 2
			refresh gives a (first answer); cluster 2
			the proxy restarts
			refresh gives a (first answer); cluster 2`},
		{"so is a source that only names the member", `
			--endpoints a d
			a serves as cluster 2
			d serves
			d has auth
			d has a higher revision
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1
			the proxy restarts with other flags:
			--endpoints a
			refresh gives a (first answer); cluster 2`},
		{"the endpoints stand in for the hidden list of an accepted cluster", `
			--endpoints a b c
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			a b c serve
			b c have auth
			a serves as cluster 2
			accept cluster 1 gives a:2379 b:2379 c:2379 (first answer); hidden`},
		{"an earlier release's file is a choice until the source changes", `
			--initial-cluster a b c
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			an earlier release has saved that list
			a b c serve
			b c have a higher revision
			a serves as cluster 2
			the proxy restarts
			refresh gives a (first answer); cluster 2
			the proxy restarts
			refresh gives a (first answer); cluster 2
			the proxy restarts with other flags:
			--initial-cluster a b
			refresh gives a b c (first answer); passes over a stray member`},

		{"the proxy's own clients can't make a stray member look newer, not even before a restart", `
			--initial-cluster a b c
			a serves as cluster 2
			a has never stored a key
			refresh gives a (first answer); cluster 2
			a has a higher revision
			refresh gives a (first answer); cluster 2
			the proxy restarts
			a b c serve
			a serves as cluster 2
			a has a higher revision
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1`},
		{"nor beside a hidden list", `
			--endpoints a b c
			a serves as cluster 2
			a has a lower revision
			refresh gives a (first answer); cluster 2
			a has a higher revision
			b c serve
			b c have auth
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1`},
		{"a cluster of one that was ahead of the other may stay ahead", `
			--endpoints a d
			a serves as cluster 2
			d serves
			d has auth
			d has a lower revision
			refresh gives a (first answer); cluster 2
			a has revision 900
			d has revision 800
			the proxy restarts
			refresh gives a (first answer); cluster 2`},
		{"the cluster file keeps the URLs of a discovery service", `
			--discovery names a b c
			a serves as cluster 2
			refresh gives a (first answer); cluster 2
			the proxy restarts
			refresh gives a (first answer); cluster 2
			a b c serve
			b c have a higher revision
			a serves as cluster 2
			refresh gives a (first answer); cluster 2; refuses requests because of cluster 1`},

		// Forks.
		{"a wiped founder is refused, nobody is banned, and the real members serve when they are back", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			a has never stored a key
			refresh gives an error: wrong cluster a
			refresh all gives an error: wrong cluster a
			compare gives an error: wrong cluster a
			a b c serve
			a serves
			a has never stored a key
			refresh all gives a b c (first answer); passes over a fork
			a b c serve
			refresh all gives a b c (first answer)`},
		{"it stays refused if its own clients raise its revision, and after a restart with other flags", `
			--endpoints a b c
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			a has a lower revision
			refresh gives an error: wrong cluster a
			a has a higher revision
			refresh gives an error: wrong cluster a
			the proxy restarts with other flags:
			--endpoints a
			refresh gives an error: wrong cluster a`},
		{"accept-cluster ends that", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			a has a lower revision
			the proxy restarts
			refresh gives an error: wrong cluster a
			accept gives a (first answer)
			the proxy restarts
			refresh gives a (first answer)`},
		{"and so does a second member", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			a has a lower revision
			refresh gives an error: wrong cluster a
			a d serve
			a d have a lower revision
			refresh gives a d (first answer); bans b c`},
		{"two of five are too few", `
			--initial-cluster a
			a b c d e serve
			refresh gives a b c d e (first answer)
			the proxy pings a b c d e
			c d e are off
			a b serve
			a b have a lower revision
			refresh gives an error: wrong cluster b`},
		{"no quorum can exist beside one of two", `
			--initial-cluster a b
			a b serve
			refresh gives a b (first answer)
			the proxy pings a b
			b is off
			a serves
			a has a lower revision
			refresh gives a (first answer)`},
		{"a survivor of a recovery may be behind the others, but not behind its own mark", `
			--initial-cluster a b c
			a b c serve
			b c have a higher revision
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			refresh gives a (first answer); bans b c`},
		{"a member without a mark is compared with all others", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings b c
			b c are off
			a serves
			a has a lower revision
			refresh gives an error: wrong cluster a`},
		{"a short list at a peer port waits for the client port", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			a has a lower revision
			the client port of a opens late
			refresh gives an error: no member`},
		{"unless an endpoint may be the only way there; but a fork is no witness, so it bans nobody", `
			--initial-cluster a b c
			--endpoints a
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			b c are off
			a serves
			a has a lower revision
			the client port of a opens late
			refresh gives a (first answer); passes over a fork; keeps a b c
			a b c serve
			refresh gives a b c (first answer)`},
		{"marks cost a regular refresh nothing", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			the proxy pings a b c
			refresh gives a b c (first answer)
			that has asked a:2380`},

		// Bans.
		{"a recovery bans the others, even after a restart with other flags", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			b c are off
			a serves
			refresh gives a (first answer); bans b c
			a b c serve
			a is off
			refresh gives an error: only removed
			the proxy restarts with other flags:
			--initial-cluster b
			refresh gives an error: only removed
			accept cluster 1 gives a b c (first answer)`},
		{"any survivor's witness decides", `
			--initial-cluster a
			a b c d e serve
			refresh gives a b c d e (first answer)
			c d e are off
			a b serve
			a has no quorum
			refresh gives a b (first answer); bans c d e`},
		{"banned members don't win, even as the only witnesses or the larger half", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			b c are off
			a serves
			refresh gives a (first answer); bans b c
			a d serve
			refresh gives a d (first answer); bans b c
			b c serve
			a has no quorum
			d is off
			refresh all gives a d (first answer); bans b c
			a serves
			the proxy restarts with other flags:
			--initial-cluster a b
			refresh gives a (witnessed list); bans b c; other half b c`},
		{"only a witness lifts a ban", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			b c are off
			a serves
			refresh gives a (first answer); bans b c
			a lists a b c, without a quorum
			refresh gives an error: no member
			a b c serve
			refresh gives a b c (first answer)`},
		{"nobody is banned without a survivor", `
			--initial-cluster a d
			a b c serve
			refresh gives a b c (first answer)
			a b c are off
			d serves
			refresh gives d (first answer)`},

		// Halves.
		{"a new proxy takes the larger half", `
			--initial-cluster a b
			a serves
			b c serve
			refresh gives b c (witnessed list); other half a`},
		{"even without a quorum there, if the founder has never stored a key", `
			--initial-cluster a b c
			b lists a b c, without a quorum
			a serves
			a has never stored a key
			refresh gives a b c (other is empty); other half a
			refresh gives a b c (first answer); other half a`},
		{"or if auth hides the larger half's list", `
			--endpoints a b c
			a b c serve
			b c have auth
			a serves
			a has never stored a key
			refresh gives a:2379 b:2379 c:2379 (other is empty); hidden; other half a
			refresh gives a:2379 b:2379 c:2379 (first answer); hidden; other half a
			the proxy restarts
			refresh gives a:2379 b:2379 c:2379 (first answer); hidden; other half a
			A b c serve
			a b c have auth
			refresh gives a:2379 b:2379 c:2379 (first answer); hidden`},
		{"a proxy that knows the cluster doesn't take an empty founder for a recovery", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			c is off
			b has no quorum
			a serves
			a has never stored a key
			refresh gives a b c (other is empty); other half a
			the proxy restarts
			refresh gives a b c (first answer); other half a`},
		{"not even if only the founder shows a list", `
			--endpoints a b c
			a b c serve
			a b c have auth
			refresh gives a:2379 b:2379 c:2379 (first answer); hidden
			a serves
			a has never stored a key
			refresh gives a:2379 b:2379 c:2379 (other is empty); hidden; other half a`},
		{"but an empty cluster of two may shrink", `
			--initial-cluster a b
			a b serve
			refresh gives a b (first answer)
			b has no quorum
			a serves
			a has never stored a key
			refresh gives a (witnessed list)`},
		{"a running proxy stays with the half that it knows, even after a restart", `
			--initial-cluster a b
			a serves
			refresh gives a (first answer)
			b c serve
			refresh gives a (witnessed list); other half b c
			a is off
			refresh gives an error: no member
			the proxy restarts
			refresh gives an error: no member
			accept cluster 1 gives b c (first answer)`},
		{"the operator can't leave a half that has a leader", `
			--initial-cluster a b
			a serves
			refresh gives a (first answer)
			b c serve
			accept cluster 1 gives a (witnessed list); other half b c`},
		{"a half is only forgotten when its members are back in ours", `
			--initial-cluster a
			a b c serve
			c serves
			refresh gives a b c (witnessed list); other half c
			c is off
			refresh gives a b c (first answer); other half c
			a b c serve
			refresh gives a b c (first answer)`},
		{"or when they are replaced", `
			--initial-cluster a c
			a b serve
			c serves
			refresh gives a b (witnessed list); other half c
			a b C serve
			refresh gives a b C (first answer)`},
		{"a voter whose peer port fails is asked at its client port", `
			--initial-cluster b
			a b c serve
			refresh gives a b c (first answer)
			a serves
			the peer port of a is closed
			refresh gives a b c (witnessed list); other half a`},
		{"the known voters win while they elect a leader", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			a serves
			b c have no quorum
			refresh gives a b c (known majority)`},
		{"but not at a proxy's first start", `
			--initial-cluster a b c
			a b list a b c, without a quorum
			c serves
			refresh gives c (witnessed list)`},
		{"the known half wins over a recovered member that has grown", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			a d e serve
			refresh gives a b c (witnessed list); other half a d e`},
		{"a list with a witness wins over a list without one", `
			--initial-cluster a b
			a lists a b c d, without a quorum
			b c serve
			compare gives b c (witnessed list)`},
		{"the known list wins if only it has a witness", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			a lists a, without a quorum
			the proxy restarts
			refresh gives a b c (known list)`},

		// Outdated lists.
		{"a member that replays its log is passed over", `
			--initial-cluster a
			a b serve
			refresh gives a b (first answer)
			a replays its log
			refresh gives a b (first answer)
			b is off
			refresh gives an error: no member`},
		{"a retired machine doesn't displace the members that are left", `
			--initial-cluster a d
			d e f serve
			refresh gives d e f (first answer)
			d e f are off
			a lists a b c, without a quorum
			refresh gives a b c (first answer); keeps d e f
			e lists d e f, without a quorum
			refresh gives d e f (earlier list); keeps d e f; keeps a b c`},
		{"but a quorum of the new list does", `
			--initial-cluster a d
			d e f serve
			refresh gives d e f (first answer)
			d e f are off
			a b list a b c, without a quorum
			refresh gives a b c (first answer); keeps d e f
			e lists d e f, without a quorum
			refresh gives a b c (first answer); keeps d e f`},
		{"a retired machine is noticed when it is the turn of a voter that is gone", `
			--initial-cluster a
			--endpoints c
			a lists a b, without a quorum
			c serves
			refresh gives a b (first answer)
			refresh gives a b (first answer)
			refresh gives c (witnessed list)`},
		{"after a change of flags, the saved members aren't asked, because the cluster may be a copy", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			the proxy restarts with other flags:
			--initial-cluster d
			d lists d, without a quorum
			refresh gives d (first answer); keeps a b c
			d is off
			refresh gives an error: no member`},
		{"two voters may disagree for two refreshes", `
			--initial-cluster a
			a b serve
			refresh gives a b (first answer)
			a lists a b c, without a quorum
			b has no quorum
			refresh gives an error: voters disagree
			refresh gives an error: voters disagree
			refresh gives a b c (changed list)`},
		{"if that list was an old one, the proxy returns to the earlier list", `
			--initial-cluster a b c
			a b c serve
			refresh gives a b c (first answer)
			b is off
			c has no quorum
			a lists a d e, without a quorum
			refresh gives an error: voters disagree
			refresh gives an error: voters disagree
			refresh gives a d e (changed list); keeps a b c
			refresh gives a b c (earlier list); keeps a b c; keeps a d e`},
		{"the list that has changed wins, even if it comes second", `
			--initial-cluster a
			a b serve
			refresh gives a b (first answer)
			a lists a b c, without a quorum
			b lists a b, without a quorum
			refresh gives an error: voters disagree
			refresh gives an error: voters disagree
			a lists a b, without a quorum
			b lists a b c, without a quorum
			refresh gives a b c (changed list)`},

		// Hidden lists.
		{"the endpoints stand in for a hidden list", `
			--endpoints a b
			a b c serve
			a b c have auth
			refresh gives a:2379 b:2379 (first answer); hidden
			log in gives a b c (first answer)`},
		{"so do the known members", `
			--endpoints a
			a b serve
			refresh gives a b (first answer)
			a b c serve
			a b c have auth
			refresh gives a b (first answer); hidden`},
		{"a member that shows its list outranks one that hides it", `
			--endpoints a b
			a b c serve
			a has auth
			refresh gives a b c (shown list)`},
		{"if a list was shown before, a second voter is asked for it", `
			--endpoints a
			a b serve
			refresh gives a b (first answer)
			a has auth
			refresh gives a b (first answer)
			that has asked a:2379, b:2379`},
		{"a recovery behind auth shows at the peer port", `
			--initial-cluster a b c
			--endpoints a b c
			a b c serve
			the peer port of a b c is closed
			refresh gives a b c (first answer)
			b c are off
			a serves
			a has auth
			refresh gives a (shown list); bans b c`},
		{"a peer port only outranks a hidden list with a witness", `
			--initial-cluster a
			--endpoints b
			b serves
			b has auth
			refresh gives b:2379 (first answer); hidden
			a lists a c, without a quorum
			refresh gives b:2379 (first answer); hidden
			a b serve
			a b have auth
			refresh gives a b (shown list)`},
	})
}
