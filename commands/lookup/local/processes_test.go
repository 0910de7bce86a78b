package local

import "testing"

func TestSystemService(t *testing.T) {
	for group, want := range map[string]string{
		"/system.slice/etcdops.service":                                        "etcdops.service",
		"/system.slice/system-etcdops.slice/etcdops@a.service":                 "etcdops@a.service",
		"/user.slice/user-1000.slice/user@1000.service":                        "",
		"/user.slice/user-1000.slice/user@1000.service/app.slice/etcd.service": "",
		"/user.slice/user-1000.slice/session-3.scope":                          "",
		"/system.slice/delegated.service/etcdops.service":                      "",
		"/system.slice/docker-0123.scope":                                      "",
		"/":                                                                    "",
	} {
		if got := systemService(group); got != want {
			t.Errorf("%s: got %q, want %q", group, got, want)
		}
	}
}
