package choice

import "testing"

// TestQuickSearch has situations for needsAnswer. A machine that is off and one that is far away look the same at
// first, and only count as asked if the search has waited for them.
func TestQuickSearch(t *testing.T) {
	playAll(t, []situation{
		{"a machine that was replaced only delays a check", `
			--initial-cluster a b c
			a b d serve
			c is far away
			the operator only looks
			compare gives a b d (first answer)
			that has asked a:2380, b:2380, d:2380, a:2379, b:2379, d:2379
			the operator checks
			compare gives a b d (first answer)
			that has asked a:2380, b:2380, c:2380, d:2380, a:2379, b:2379, d:2379`},
		{"neither does it delay a look through the proxy", `
			--initial-cluster a b c
			a b d serve
			refresh gives a b d (first answer)
			c is far away
			the operator only looks
			refresh all gives a b d (first answer)
			that has asked a:2380, b:2380, d:2380, a:2379, b:2379, d:2379
			foreign gives nothing
			the operator checks
			foreign gives nothing
			that has asked c:2380`},
		{"a quorum needn't wait for the other members", `
			--initial-cluster a
			a b c serve
			c is far away
			the operator only looks
			compare gives a b c (first answer)
			that has asked a:2380, b:2380, a:2379, b:2379`},
		{"a minority waits, because its list may be outdated", `
			--initial-cluster a
			a lists a b c, without a quorum
			b c d serve
			b c d are far away
			the operator only looks
			compare gives b c d (witnessed list)`},
		{"a near half is found at a URL that isn't in the list", `
			--initial-cluster a b c
			a b d serve
			c serves
			the operator only looks
			compare gives a b d (witnessed list); other half c`},
		{"a far half is found if it has half of the named members", `
			--initial-cluster a b c
			a b c serve
			a d e serve
			b c are far away
			the operator only looks
			compare gives a d e (witnessed list); other half b c`},
		{"a smaller far half is found by a check, and the proxy then keeps asking it", `
			--initial-cluster a b c
			a b d serve
			refresh gives a b d (first answer)
			c serves
			c is far away
			refresh all gives a b d (witnessed list); other half c
			the operator only looks
			refresh all gives a b d (first answer); other half c
			that has asked b:2380, a:2380, d:2380, a:2379, b:2379, d:2379, c:2380, c:2379`},
		{"a cluster of one waits, because it may be a stray member", `
			--initial-cluster a b c
			a b c serve as cluster 2
			a serves
			b c are far away
			the operator only looks
			compare gives a b c (first answer); cluster 2; passes over a stray member`},
		{"discover waits for each member, but not for one that has left", `
			--initial-cluster a b c d
			a b c serve
			c d are far away
			the operator only looks
			all URLs are asked
			resolve gives a b c (first answer)
			that has asked a:2380, b:2380, c:2380`},
	})
}
