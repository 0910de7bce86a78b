package promote

import (
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"etcdops/discover/datadir"
	"etcdops/discover/userfile"
	"etcdops/scripts/testkit/certs"
	"etcdops/scripts/testkit/needs"
)

// caFiles is a directory for copies, and the PEM texts of two CAs.
type caFiles struct {
	*testing.T
	dir            *datadir.Dir
	original, copy string
	old, next      string
}

func newCAFiles(t *testing.T) caFiles {
	f := caFiles{T: t, original: filepath.Join(t.TempDir(), "ca.crt")}
	for _, text := range []*string{&f.old, &f.next} {
		ca, err := certs.NewAuthority("ca")
		f.must(err)
		f.must(ca.WriteCertificate(f.original))
		*text = f.read(f.original)
	}
	dir, err := datadir.Open(t.TempDir())
	f.must(err)
	t.Cleanup(func() { _ = dir.Close() })
	f.dir, f.copy = dir, dir.Path(copyName("flag"))
	return f
}

func (f caFiles) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f caFiles) read(path string) string {
	text, err := os.ReadFile(path)
	f.must(err)
	return string(text)
}

// expect copies a file with this content, and compares what etcd's parser finds in the copy. "" means that there is none.
func (f caFiles) expect(content, want string) {
	f.Helper()
	f.must(os.WriteFile(f.original, []byte(content), 0o600))
	err := copyCA(f.dir, "flag", f.original)
	if want == "" {
		if err == nil || datadir.Exists(f.copy) {
			f.Fatalf("there is a copy; the error is %v", err)
		}
		return
	}
	f.must(err)
	pool, err := tlsutil.NewCertPool([]string{f.copy})
	f.must(err)
	blocks, _ := userfile.PEM("", []byte(want), userfile.Certificate)
	if !pool.Equal(userfile.CertPool(userfile.ParseBundle("", blocks.DER).Certificates)) {
		f.Fatalf("the copy has other CAs:\n%s", f.read(f.copy))
	}
}

func TestCopyFollowsTheOriginal(t *testing.T) {
	f := newCAFiles(t)
	f.expect("", "")
	f.expect(f.old+"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"+f.next, f.old+f.next)
	f.expect(f.next, f.next)
	f.expect("garbage", f.next)

	// The last copy only stands in for its own file.
	f.original += ".other"
	f.expect("garbage", "")
}

func TestCopyThatOthersCouldChangeIsNotUsed(t *testing.T) {
	f := newCAFiles(t)
	f.expect(f.old, f.old)
	f.must(os.Chmod(f.copy, 0o666))
	f.expect("garbage", "")

	// A link is replaced, and its target is neither read nor written.
	target, text := filepath.Join(t.TempDir(), "target"), copyHeading(f.original)+f.old
	f.must(os.WriteFile(target, []byte(text), 0o600))
	f.must(os.Symlink(target, f.copy))
	f.expect("garbage", "")
	f.must(os.Symlink(target, f.copy))
	f.expect(f.next, f.next)
	if f.read(target) != text {
		t.Error("the link's target has changed")
	}
}

func TestRootMakesNoCopyInAnotherUsersDirectory(t *testing.T) {
	needs.Root(t)
	f := newCAFiles(t)
	f.expect(f.old, f.old)
	f.dir.Other = 65534
	f.expect(f.old, "")
}
