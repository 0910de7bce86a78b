package platform

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/yamlfile"
)

// parseManifest reads the settings of etcd or of kube-apiserver, and returns their container.
func (e *Etcd) parseManifest(file *yamlfile.File) (*container, error) {
	found, err := etcdContainers(file)
	if err != nil {
		return nil, err
	}
	first := found[0]
	e.isClient = first.role == apiServer
	e.Image = textAt(first.node, "image")
	e.RunsAsRoot = cmp.Or(textAt(first.node, "securityContext", "runAsUser"), textAt(first.pod, "securityContext", "runAsUser"), "0") == "0"
	if e.values, err = first.settings(); err != nil {
		return first, err
	}
	for _, other := range found[1:] {
		if others, err := other.settings(); err != nil || !isOneCluster(e.values, others) {
			return nil, console.UsageError("copy the one that you mean into a file of its own, and name that with --config-file",
				"%s has several containers that run etcd, on lines %d and %d, and they may belong to different clusters", e.Path, first.node.Line, other.node.Line)
		}
	}
	return first, nil
}

// etcdContainers returns the containers that may be meant, or an error if there are none.
func etcdContainers(file *yamlfile.File) (found []*container, _ error) {
	objects := yamlfile.Objects(file.Documents...)
	for _, object := range objects {
		inPod := likeliest(containersOf(file, object))
		if len(inPod) > 0 && object == file.Documents[0] && textAt(object, "kind") == "Pod" {
			// This is a static pod, after which the kubelet reads nothing. Its main container comes first.
			if inPod[0].role != resemblesEtcd {
				return inPod[:1], nil
			}
			return inPod, nil
		}
		found = append(found, inPod...)
	}
	isMember := func(c *container) bool { return c.role >= resemblesEtcd }
	switch {
	case file.Err != nil:
		return nil, file.Err
	case len(found) == 0:
		return nil, cmp.Or(file.CheckInvisible(1), withoutEtcd(file.Path, objects))
	case slices.ContainsFunc(found, isMember):
		return slices.DeleteFunc(found, func(c *container) bool { return !isMember(c) }), nil
	}
	return likeliest(found), nil
}

// podSpec returns the spec of a pod, or that of the pods of a StatefulSet or a similar object.
func podSpec(object *yaml.Node) *yaml.Node {
	if spec := yamlfile.Get(object, "spec", "template", "spec"); !spec.IsZero() {
		return spec
	}
	return yamlfile.Get(object, "spec")
}

// containersOf returns the containers that keep running.
func containersOf(file *yamlfile.File, object *yaml.Node) (all []*container) {
	pod := podSpec(object)
	for _, key := range []string{"containers", "initContainers"} {
		for _, node := range yamlfile.Items(yamlfile.Get(pod, key)) {
			if key == "containers" || textAt(node, "restartPolicy") == "Always" {
				all = append(all, newContainer(file, pod, node))
			}
		}
	}
	return all
}

// likeliest returns the containers with the highest role.
func likeliest(all []*container) []*container {
	highest := unrelated + 1
	for _, c := range all {
		highest = max(highest, c.role)
	}
	return slices.DeleteFunc(all, func(c *container) bool { return c.role < highest })
}

// withoutEtcd returns the error that says what a manifest has instead.
func withoutEtcd(path string, objects []*yaml.Node) error {
	const hint = "use the manifest of etcd or kube-apiserver in /etc/kubernetes/manifests"
	var kinds []string
	for _, object := range objects {
		if !yamlfile.IsNull(yamlfile.Get(podSpec(object), "containers")) {
			return console.UsageError(hint, "the pod in %s runs neither etcd nor kube-apiserver", path)
		}
		kinds = append(kinds, textAt(object, "kind"))
	}
	return console.UsageError(hint, "%s is a file for Kubernetes without containers (kind: %.200s)", path, strings.Join(slices.Compact(kinds), ", "))
}

// isOneCluster reports whether two members name the same cluster.
func isOneCluster(a, b config.Values) bool {
	names := func(v config.Values) []string {
		list := cmp.Or(v["initial-cluster"].Text, v["advertise-client-urls"].Text, v["endpoints"].Text)
		return slices.Sorted(slices.Values(config.SplitList(list)))
	}
	return len(names(a)) > 0 && slices.Equal(names(a), names(b))
}

func textAt(node *yaml.Node, keys ...string) string {
	if value := yamlfile.Get(node, keys...); !yamlfile.IsNull(value) {
		return value.Value
	}
	return ""
}
