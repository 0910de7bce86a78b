package preflight

import (
	"net"
	"os"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"etcdops/discover/datadir"
	"etcdops/promote"
)

// This file warns of what a member loses when its container is re-created. It refuses nothing, because CI jobs promote
// proxies in containers that they throw away.

// addressWarning follows an address of a container.
const addressWarning = "may change when this container is re-created, so prefer its stable DNS name"

// container has the mounts of the container in which this process runs. It is nil outside a container.
type container []*procfs.MountInfo

func readContainer() container {
	mounts, _ := procfs.GetMounts()
	return containerOf(mounts, os.Getpid(), datadir.Exists("/run/systemd/system"))
}

// containerOf recognizes a container by its main process or its layered root. Hosts such as Fedora CoreOS have such a root
// too, but run systemd. /.dockerenv proves nothing, because it stays in the machines that are made from an image.
func containerOf(mounts []*procfs.MountInfo, pid int, hasSystemd bool) container {
	isLayered := slices.ContainsFunc(mounts, func(m *procfs.MountInfo) bool { return m.MountPoint == "/" && strings.Contains(m.FSType, "overlay") })
	if pid == 1 || (isLayered && !hasSystemd) {
		return mounts
	}
	return nil
}

// losesDir reports whether a directory is deleted with the container or its pod. The path must have no links.
func (mounts container) losesDir(path string) bool {
	path = strings.ReplaceAll(path, " ", `\040`) // as in proc_pid_mountinfo(5)
	return mounts != nil && !slices.ContainsFunc(mounts, func(m *procfs.MountInfo) bool {
		return m.MountPoint != "/" && strings.HasPrefix(path+"/", m.MountPoint+"/") && !strings.Contains(m.Root, "kubernetes.io~empty-dir")
	})
}

// unstableAddress returns the first IP address in a member's URLs that the next container may not have, or "".
func (mounts container) unstableAddress(plan *promote.Plan) string {
	for _, raw := range slices.Concat(plan.PeerURLs, plan.AdvertiseClientURLs) {
		if host := promote.Host(raw); mounts != nil && net.ParseIP(host).IsGlobalUnicast() {
			return host
		}
	}
	return ""
}

// noteContainer adds the warnings. survivesReboot covers temporary directories.
func (c *check) noteContainer() {
	mounts := readContainer()
	for _, dir := range []string{c.Plan.DataDir, c.Plan.WALDir} {
		if dir != "" && temporary(dir) == "" && mounts.losesDir(realPath(dir)) {
			c.note("%s isn't on a persistent volume: re-creating this container loses the member, which may cost the quorum; see docs/containers.md", dir)
		}
	}
	if address := mounts.unstableAddress(c.Plan); address != "" {
		c.note("%s %s", address, addressWarning)
	}
}
