package etcd

import (
	"testing"

	"go.etcd.io/etcd/api/v3/version"
)

// TestBuiltInMinorVersion keeps an update of go.mod from upgrading users' clusters.
func TestBuiltInMinorVersion(t *testing.T) {
	if Minor(version.Version) != "3.7" {
		t.Fatalf(`go.mod has etcd %s, but users have members that run the built-in etcd 3.7. Decide this before you change the test:
- A member with --etcd embedded, from "proxy promote" or "member start", would run the new version after its next restart.
  Once all members do, there is no simple way back. How does its operator agree to that, and what runs until then?
- etcd can't skip a minor version, but users skip releases of etcdops. What happens to such a member?
- "member recover" needs an etcd of the cluster's minor version, and reads the log and the database with the built-in code.
  How is a cluster with 3.7 recovered on a machine that has no other etcd?`, version.Version)
	}
}
