package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"path"
	"testing"
	"time"
)

func TestLayerHasEachDirectory(t *testing.T) {
	layer := tar.NewReader(bytes.NewReader(rootFiles("image.go", time.Time{})))
	isDirectory := map[string]bool{".": true}
	for {
		entry, err := layer.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		name := path.Clean(entry.Name)
		if !isDirectory[path.Dir(name)] {
			t.Errorf("no directory %s comes before %s", path.Dir(name), name)
		}
		isDirectory[name] = entry.Typeflag == tar.TypeDir
	}
	if !isDirectory["var/lib/etcdops"] {
		t.Errorf("the layer has only %v", isDirectory)
	}
}
