package promote

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"etcdops/discover/datadir"
	"etcdops/discover/userfile"
)

// etcd doesn't start if its CA file has anything but certificates that it can parse, and it misses those in an unusual
// form. So a member's etcd gets a copy of each CA file, with only the certificates that we have parsed. The copies
// are in StateDir, and are written when etcd starts.

// caFlags are the settings that name etcd's CA files.
var caFlags = []string{"trusted-ca-file", "peer-trusted-ca-file"}

// copyCAs writes the copies, and returns their paths by the names of their flags. A flag without a copy is left out, so
// that etcd reads the original.
func (p *Promoter) copyCAs(settings map[string]string) map[string]string {
	paths := map[string]string{}
	for _, flag := range caFlags {
		if err := copyCA(p.journal.dir, flag, settings[flag]); err == nil {
			paths[flag] = p.journal.dir.Path(copyName(flag))
		} else if settings[flag] != "" {
			p.Logger.Warn("etcd gets no clean copy of a CA file", "file", settings[flag], "error", err)
		}
	}
	return paths
}

// copyCA writes the copy of one file. If that file has no CA, its last copy stays in use. After an error, there is no copy,
// because the old one may have a CA that the operator has removed.
func copyCA(dir *datadir.Dir, flag, original string) error {
	cas, problem := userfile.ReadCAs(original)
	fail := func(err error) error { return errors.Join(err, dir.Remove(copyName(flag))) }
	if err := checkSafeForEtcd(dir); err != nil {
		return fail(err)
	}
	switch last := readCopy(dir, flag, original); {
	case !last.IsEmpty() && (cas.IsEmpty() || cas.Equal(last)): // without a write, a full disk does no harm
		return nil
	case cas.IsEmpty():
		return fail(problem)
	}

	text := append([]byte(copyHeading(original)), cas.PEM()...)
	if err := dir.WriteFile(copyName(flag), text, 0o600); err != nil {
		return fail(err)
	}
	return nil
}

// CopiesCAs reports whether the next start of the member in a data directory gives etcd copies. If not, etcd must be able to
// read the originals.
func CopiesCAs(dataDir string) bool {
	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir)) // its owner may have changed since the last start
	if err != nil {
		return true // a start creates the directory, or fails for that reason
	}
	defer dir.Close()
	return checkSafeForEtcd(dir) == nil
}

// checkSafeForEtcd returns an error unless etcd may open the directory's files by their paths. Root must not do that if
// another user controls them.
func checkSafeForEtcd(dir *datadir.Dir) error {
	if dir.Other != 0 && os.Geteuid() == 0 {
		return fmt.Errorf("user %d could replace the data directory", dir.Other)
	}
	return nil
}

// readCopy returns the CAs in a flag's copy, under the original's path. A copy of another file doesn't count, nor does one
// that another user may have written.
func readCopy(dir *datadir.Dir, flag, original string) userfile.Bundle {
	text := readOwnFile(dir, copyName(flag))
	if !bytes.HasPrefix(text, []byte(copyHeading(original))) {
		return userfile.Bundle{}
	}
	blocks, _ := userfile.PEM(original, text, userfile.Certificate)
	return userfile.ParseBundle(original, blocks.DER)
}

// readOwnFile returns the content of a file, or nil if it can't be read, or if another user may have written it.
func readOwnFile(dir *datadir.Dir, name string) []byte {
	file, err := dir.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer file.Close()
	text, _ := datadir.ReadAll(file) // after an error, there is no text
	return text
}

func copyName(flag string) string { return flag + ".pem" }

// copyHeading returns the first line of a copy, which PEM parsers ignore.
func copyHeading(original string) string {
	return fmt.Sprintf("# etcdops has copied these CAs from %q. Edit that file instead.\n", original)
}
