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

// This file finds what a member loses when its container is re-created.

// addressWarning follows an address of a container.
const addressWarning = "may change when this container is re-created, so prefer its stable DNS name"

// container has the mounts of the container in which this process runs. It is nil outside a container.
type container []*procfs.MountInfo

// hostPIDs names the kernel's first PID namespace (PROC_PID_INIT_INO in include/linux/proc_ns.h).
const hostPIDs = "pid:[4026531836]"

// environment is what shows whether a process runs in a container.
type environment struct {
	mounts     []*procfs.MountInfo
	pid        int
	hasOwnPIDs bool // it is in another PID namespace than the host
	hasSystemd bool
}

func readContainer() container {
	mounts, _ := procfs.GetMounts()
	pids, err := os.Readlink("/proc/self/ns/pid")
	return containerOf(environment{mounts, os.Getpid(), err == nil && pids != hostPIDs, datadir.Exists("/run/systemd/system")})
}

// containerOf recognizes a container. A layered root alone proves nothing, because hosts such as OpenWrt and Fedora CoreOS
// have one too. Neither does /.dockerenv, which stays in the machines that are made from an image.
func containerOf(e environment) container {
	isLayered := slices.ContainsFunc(e.mounts, func(m *procfs.MountInfo) bool { return m.MountPoint == "/" && strings.Contains(m.FSType, "overlay") })
	hasGivenHosts := slices.ContainsFunc(e.mounts, func(m *procfs.MountInfo) bool { return m.MountPoint == "/etc/hosts" })
	switch {
	case e.pid == 1 && isLayered: // the usual case
	case e.hasSystemd: // a machine, even if its service is process 1, as with PrivatePIDs=
		return nil
	case e.pid == 1: // with another storage driver
	case isLayered && e.hasOwnPIDs: // below an init program or a shell
	case hasGivenHosts && (isLayered || e.hasOwnPIDs): // Docker, Podman and Kubernetes mount that file
	default:
		return nil
	}
	return e.mounts
}

// losesDir reports whether a directory is deleted with the container or its pod. The path must have no links.
func (mounts container) losesDir(path string) bool {
	path = strings.ReplaceAll(path, " ", `\040`) // as in proc_pid_mountinfo(5)
	innermost := &procfs.MountInfo{MountPoint: "/"}
	for _, m := range mounts {
		if strings.HasPrefix(path+"/", m.MountPoint+"/") && len(m.MountPoint) >= len(innermost.MountPoint) {
			innermost = m
		}
	}
	return mounts != nil && (innermost.MountPoint == "/" || strings.Contains(innermost.Root, "kubernetes.io~empty-dir"))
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

// noteContainer warns of an address that may change. It doesn't refuse, because the operator may have assigned it.
func (c *check) noteContainer() {
	if address := readContainer().unstableAddress(c.Plan); address != "" {
		c.note("%s %s", address, addressWarning)
	}
}
