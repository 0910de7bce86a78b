package main

import (
	"os"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// TestManifests finds misspelt fields without a kube-apiserver.
func TestManifests(t *testing.T) {
	for name, objects := range map[string][]any{
		"kubernetes.yaml": {new(appsv1.DaemonSet)},
		"sidecar.yaml":    {new(corev1.Service), new(appsv1.StatefulSet)},
	} {
		text, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		documents := strings.Split(string(text), "\n---\n")
		if len(documents) != len(objects) {
			t.Fatalf("%s has %d objects, want %d", name, len(documents), len(objects))
		}
		for n, document := range documents {
			if err := yaml.UnmarshalStrict([]byte(document), objects[n]); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
