package preflight

import (
	"testing"

	"etcdops/promote"
)

func TestContainerOf(t *testing.T) {
	for _, test := range []struct {
		name, root       string
		pid              int
		hasSystemd, want bool
	}{
		{"the main process", "btrfs", 1, false, true},
		{"below an init program", "overlay", 7, false, true},
		{"rootless", "fuse.fuse-overlayfs", 7, false, true},
		{"a host without systemd", "ext4", 700, false, false},
		{"a host with a layered root", "overlay", 700, true, false},
	} {
		mounts := container{{MountPoint: "/", FSType: test.root}, {MountPoint: "/var/lib/docker/x", FSType: "overlay"}}
		if got := containerOf(mounts, test.pid, test.hasSystemd) != nil; got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

func TestLosesDir(t *testing.T) {
	mounts := container{
		{MountPoint: "/"},
		{MountPoint: "/data"},
		{MountPoint: `/my\040disk`},
		{MountPoint: "/etcd/proxy.yaml"},
		{MountPoint: "/scratch", Root: "/var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/scratch"},
	}
	for path, want := range map[string]bool{"/data": false, "/data/m4": false, "/my disk": false, "/data2": true, "/etcd": true, "/scratch/m4": true} {
		if got := mounts.losesDir(path); got != want {
			t.Errorf("%s: got %v", path, got)
		}
		if container(nil).losesDir(path) {
			t.Errorf("%s is lost without a container", path)
		}
	}
}

func TestUnstableAddress(t *testing.T) {
	for _, test := range []struct{ peer, client, want string }{
		{"http://10.0.0.4:2380", "http://m4:2379", "10.0.0.4"},
		{"http://m4:2380", "http://[fd00::4]:2379", "fd00::4"},
		{"http://m4:2380", "http://m4:2379", ""},
		{"http://127.0.0.1:2380", "unix:///run/etcd.sock", ""},
	} {
		plan := &promote.Plan{Request: promote.Request{PeerURLs: []string{test.peer}, AdvertiseClientURLs: []string{test.client}}}
		if got := (container{{MountPoint: "/"}}).unstableAddress(plan); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
		if got := container(nil).unstableAddress(plan); got != "" {
			t.Errorf("%+v: got %q without a container", test, got)
		}
	}
}
