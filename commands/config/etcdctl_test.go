package config

import (
	"testing"

	"etcdops/discover/remote"
)

func TestLoginOfEtcdctl(t *testing.T) {
	for given, want := range map[[2]string]remote.Credentials{
		{"ops", ""}:          {Name: "ops"},
		{"ops:a:b", ""}:      {Name: "ops", Password: "a:b"},
		{"ops:backup", "pw"}: {Name: "ops:backup", Password: "pw"},
	} {
		if got := LoginOfEtcdctl(given[0], given[1]); got != want {
			t.Errorf("%q: got the name %q and the password %q", given, got.Name, got.Password)
		}
	}
}
