package preflight

import (
	"testing"

	"etcdops/promote"
)

func TestContainerOf(t *testing.T) {
	for _, test := range []struct {
		name, root, mount string
		environment
		want bool
	}{
		{"the main process", "btrfs", "/data", environment{pid: 1, hasOwnPIDs: true}, true},
		{"with the host's /run", "overlay", "/run", environment{pid: 1, hasOwnPIDs: true, hasSystemd: true}, true},
		{"below an init program", "overlay", "/data", environment{pid: 7, hasOwnPIDs: true}, true},
		{"below an init program, on btrfs", "btrfs", "/etc/hosts", environment{pid: 7, hasOwnPIDs: true}, true},
		{"rootless", "fuse.fuse-overlayfs", "/data", environment{pid: 7, hasOwnPIDs: true}, true},
		{"with the host's PIDs", "overlay", "/etc/hosts", environment{pid: 700}, true},
		{"a host without systemd", "ext4", "/etc/hosts", environment{pid: 700}, false},
		{"a host with a layered root", "overlay", "/data", environment{pid: 700, hasSystemd: true}, false},
		{"a host with a layered root, without systemd", "overlay", "/data", environment{pid: 700}, false},
		{"a service with PrivatePIDs=", "ext4", "/data", environment{pid: 1, hasOwnPIDs: true, hasSystemd: true}, false},
		{"a whole system in LXC", "zfs", "/data", environment{pid: 700, hasOwnPIDs: true}, false},
	} {
		test.mounts = container{{MountPoint: "/", FSType: test.root}, {MountPoint: "/var/lib/docker/x", FSType: "overlay"}, {MountPoint: test.mount}}
		if got := containerOf(test.environment) != nil; got != test.want {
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
		{MountPoint: "/scratch/claim"},
		{MountPoint: "/data/wal", Root: "/pods/1/volumes/kubernetes.io~empty-dir/wal"},
	}
	for path, want := range map[string]bool{
		"/data": false, "/data/m4": false, "/my disk": false, "/scratch/claim/m4": false,
		"/data2": true, "/etcd": true, "/scratch/m4": true, "/data/wal/m4": true,
	} {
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
