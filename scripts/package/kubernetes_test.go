package main

import (
	"os"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"
)

// TestManifests finds misspelt fields, which kubectl would only report to the user.
func TestManifests(t *testing.T) {
	for name, object := range map[string]any{"kubernetes.yaml": new(appsv1.DaemonSet), "sidecar.yaml": new(appsv1.StatefulSet)} {
		text, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if err := yaml.UnmarshalStrict(text, object); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
