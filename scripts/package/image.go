// Command package writes the archive of a container image to standard output: package VERSION DATE ARCH...
// It takes the programs etcdops-linux-ARCH from the current directory, and creates the directory "image" there.
//
// The archive is an OCI layout. It also has the format of "docker save", which holds only the first architecture.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// user is the ID of the user in the image. Kubernetes only accepts a number for runAsNonRoot.
const user = 65532

func main() {
	log.SetFlags(0)
	date, err := time.Parse(time.RFC3339, os.Args[2])
	check(err)
	writeLayout("image", os.Args[1], date, os.Args[3:])
	writeArchive(os.Stdout, os.DirFS("image"), date)
}

// writeLayout writes the files of the archive to a directory.
func writeLayout(dir, version string, date time.Time, architectures []string) {
	files, err := layout.Write(dir, empty.Index)
	check(err)

	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for i, arch := range architectures {
		image := newImage(version, arch, date)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}})
		if i == 0 {
			check(files.WriteFile("manifest.json", dockerManifest(image, "etcdops:"+version), 0o644))
		}
	}

	check(files.AppendIndex(index, layout.WithAnnotations(map[string]string{
		"io.containerd.image.name": "docker.io/library/etcdops:" + version, "org.opencontainers.image.ref.name": version,
	})))
}

// newImage returns the image for one architecture. Existing containers find their data by its user, its working
// directory and its variable, so these must not change.
func newImage(version, arch string, date time.Time) v1.Image {
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(rootFiles("etcdops-linux-"+arch, date))), nil
	}, tarball.WithMediaType(types.OCILayer))
	check(err)

	image, err := mutate.ConfigFile(mutate.MediaType(empty.Image, types.OCIManifestSchema1), &v1.ConfigFile{
		OS: "linux", Architecture: arch, Created: v1.Time{Time: date}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/usr/bin/etcdops"}, User: fmt.Sprintf("%d:%d", user, user), WorkingDir: "/var/lib/etcdops",
			Env: []string{"PATH=/usr/bin", "ETCD_DATA_DIR=/var/lib/etcdops"}, Labels: map[string]string{"org.opencontainers.image.version": version},
		},
	})
	check(err)
	image, err = mutate.AppendLayers(mutate.ConfigMediaType(image, types.OCIConfigJSON), layer)
	check(err)
	return image
}

// rootFiles returns a tar archive with the files in the image.
func rootFiles(program string, date time.Time) []byte {
	binary, err := os.ReadFile(program)
	check(err)

	content := new(bytes.Buffer)
	a := archive{tar.NewWriter(content), date}
	// Parents come first, and have entries of their own: Docker 29.7.0 can't unpack a layer that only implies them.
	for _, parent := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/", "run/", "usr/", "usr/bin/", "var/", "var/lib/"} {
		a.add(parent, 0o755, 0, nil)
	}
	a.add("tmp/", 0o1777, 0, nil)
	a.add("run/etcdops/", 0o755, user, nil)
	a.add("var/lib/etcdops/", 0o700, user, nil)
	a.add("etc/passwd", 0o644, 0, fmt.Appendf(nil, "etcdops:x:%d:%d::/var/lib/etcdops:/usr/bin/etcdops\n", user, user))
	a.add("etc/ssl/certs/ca-certificates.crt", 0o644, 0, caBundle())
	a.add("usr/bin/etcdops", 0o755, 0, binary)
	check(a.Close())
	return content.Bytes()
}

// caBundle returns the system's CAs. The variable comes last, so that one shell's private CAs don't get into a release.
func caBundle() []byte {
	for _, file := range []string{
		"/etc/ssl/certs/ca-certificates.crt",                // Debian, Ubuntu, Arch
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // Fedora, RHEL
		"/etc/ssl/ca-bundle.pem",                            // SUSE
		"/etc/ssl/cert.pem",                                 // macOS, Alpine
		os.Getenv("SSL_CERT_FILE"),
	} {
		if bundle, err := os.ReadFile(file); err == nil {
			return bundle
		}
	}
	log.Fatal("found no CA bundle for the image\nhint: install the package ca-certificates, or set SSL_CERT_FILE to a bundle's absolute path")
	return nil
}

// dockerManifest returns the file manifest.json, which leads Docker to an image's blobs in an OCI layout.
func dockerManifest(image v1.Image, tag string) []byte {
	manifest, err := image.Manifest()
	check(err)
	blob := func(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }
	text, err := json.Marshal(tarball.Manifest{{Config: blob(manifest.Config), RepoTags: []string{tag}, Layers: []string{blob(manifest.Layers[0])}}})
	check(err)
	return text
}

// writeArchive writes a tar archive of the files, without anything that differs between two runs.
func writeArchive(w io.Writer, files fs.FS, date time.Time) {
	a := archive{tar.NewWriter(w), date}
	check(fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		check(err)
		if entry.IsDir() {
			a.add(name+"/", 0o755, 0, nil)
			return nil
		}
		content, err := fs.ReadFile(files, name)
		a.add(name, 0o644, 0, content)
		return err
	}))
	check(a.Close())
}

// archive is a tar archive whose entries all have one date.
type archive struct {
	*tar.Writer
	date time.Time
}

// add adds a file, or a directory if the name ends with a slash.
func (a archive) add(name string, mode int64, owner int, content []byte) {
	check(a.WriteHeader(&tar.Header{Name: name, Mode: mode, Uid: owner, Gid: owner, Size: int64(len(content)), ModTime: a.date}))
	_, err := a.Write(content)
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
