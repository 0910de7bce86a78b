package choice

import "testing"

// TestWhoIsAsked has situations for ask_order.go and sources.go. They read like those of TestRules.
func TestWhoIsAsked(t *testing.T) {
	playAll(t, []situation{
		// The usual case.
		{"a refresh asks one voter, a different one each time", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			that has asked a:2380, b:2380, c:2380
			refresh gives a b c (first answer)
			that has asked a:2380
			refresh gives a b c (first answer)
			that has asked b:2380`},
		{"a new member costs a second voter", `
			--initial-cluster a
			a b serve
			refresh gives a b (first answer)
			a b c serve
			refresh gives a b c (first answer)
			that has asked a:2380, b:2380`},
		{"a member that has left also costs a read", `
			--initial-cluster a
			a b c serve
			refresh gives a b c (first answer)
			a b serve
			refresh gives a b (first answer)
			that has asked a:2380, b:2380, a read at a`},

		// Sources, the cluster file, and other ways to the members.
		{"the first source that gives a list wins", `
			--discovery names a
			--initial-cluster b
			--endpoints c
			b serves as cluster 2
			c serves as cluster 3
			resolve gives b (first answer); cluster 2`},
		{"a URL that is named twice gets two turns", `
			--endpoints a a b
			b serves
			resolve gives b (first answer)
			that has asked a:2379, a:2379, b:2379`},
		{"with --strict-sources, a source that fails ends the search", `
			--initial-cluster a
			--endpoints b
			--strict-sources
			b serves
			resolve gives an error: no member`},
		{"while a cluster bootstraps, no other source is tried", `
			--discovery is waiting
			--initial-cluster a
			a serves
			resolve gives an error: no bootstrap`},
		{"the cluster file comes before the flags", `
			--initial-cluster a
			a b serve
			refresh gives a b (first answer)
			a is off
			b c serve
			the proxy restarts
			refresh gives b c (first answer)`},
		{"a cluster file for other flags isn't tried, and pins nothing", `
			--initial-cluster a
			a serves
			refresh gives a (first answer)
			the proxy restarts with other flags:
			--initial-cluster b
			refresh gives an error: no member
			b serves as cluster 2
			refresh gives b (first answer); cluster 2`},
		{"with only the data directory, the file counts whatever its flags were", `
			--initial-cluster a
			a serves
			refresh gives a (first answer)
			the proxy restarts with other flags:
			only --data-dir
			resolve gives a (first answer)`},
		{"without flags, etcd's own file takes the place of localhost", `
			no flags, and localhost is a
			etcd's own proxy has saved b
			a serves
			resolve gives an error: no member
			b serves as cluster 2
			resolve gives b (first answer); cluster 2`},
		{"a flag that names a peer in etcd's own file vouches for it", `
			--initial-cluster a
			etcd's own proxy has saved a b
			a b serve
			a is off
			resolve gives a b (first answer)
			etcd's own proxy has saved b
			resolve gives an error: no member`},
		{"so does a token that is gone", `
			--discovery is token gone
			etcd's own proxy has saved a
			a serves
			resolve gives a (first answer)
			--initial-cluster b
			resolve gives an error: no member`},
		{"this machine's member comes before the sources", `
			--initial-cluster a
			this machine's member is b
			a serves
			b serves as cluster 2
			refresh gives b (first answer); cluster 2`},
		{"an operator gets the list even if the peer ports are closed", `
			--initial-cluster a
			a b serve
			refresh gives a b (first answer)
			a b c serve
			a b c have auth
			the peer port of a b c is closed
			refresh gives an error: no member
			refresh all gives a b c (first answer)`},
	})
}
