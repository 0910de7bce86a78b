package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/recovery/storage"
)

// Checked is what "backup --check" prints as JSON for one file.
type Checked struct {
	File string `json:"file"`
	storage.Snapshot
}

// Listing is what "backup --check" prints as JSON for a directory, or for several files.
type Listing struct {
	Backups []*Listed `json:"backups"` // the oldest first
}

// Listed is a file in a Listing. Unless it is intact, only its size is known, and the revision in a standard name.
type Listed struct {
	Checked
	Time    time.Time `json:"time"` // from a standard name, or else that of the file's last change
	Verdict string    `json:"verdict"`
	Problem string    `json:"problem,omitempty"`

	backup oldBackup
	isPipe bool
	remark string // a note below the table
	err    error
}

// The values of Listed.Verdict.
const (
	intact     = "intact"
	damaged    = "damaged"
	unreadable = "unreadable"
	skipped    = "skipped"
)

// Check verifies snapshot files, pipes, and our backups in directories, and prints the result in a format. With a maxAge,
// it only verifies the newest unmarked one of each cluster in each directory, and fails if that is older.
func Check(ctx context.Context, c *console.Console, paths []string, maxAge time.Duration, format string) error {
	files, err := listAll(c, paths, maxAge > 0)
	if err != nil {
		return err
	}

	chosen, tooOld := files, error(nil)
	if maxAge > 0 {
		chosen, tooOld = checkAge(files, maxAge, time.Now())
	}
	var failed []*Listed
	for _, f := range chosen {
		if f.verify(ctx, c); ctx.Err() != nil {
			return ctx.Err()
		}
		if f.err != nil {
			failed = append(failed, f)
		}
	}

	if isOneFile := len(files) == 1 && files[0].File == paths[0]; isOneFile {
		return cmp.Or(printOne(c, files[0], format), tooOld)
	}
	return cmp.Or(c.Print(format, Listing{files}, listPage(files, c.StdoutWidth)), listFailure(failed), tooOld)
}

// listAll returns the files that paths name, the oldest first.
func listAll(c *console.Console, paths []string, needsAge bool) (files []*Listed, _ error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		switch _, remoteHint := remoteHints(path); {
		case path == stdio && c.StdinTTY:
			return nil, console.UsageError(prose.F("name a file, or add a pipe: `%s`", checkPipeline("zstd", "-dc", "FILE")), "standard input is a terminal")
		case IsPipe(path):
			if needsAge {
				return nil, console.UsageError("name a file or a directory, or leave --max-age out", "a pipe has no age")
			}
			files = append(files, &Listed{Checked: Checked{File: path}, isPipe: true})
		case err != nil && remoteHint != "":
			return nil, console.UsageError(remoteHint, "%s isn't a path on this machine", path)
		case err != nil:
			return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
		case info.IsDir():
			found, err := listDirectory(path)
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
		default:
			files = append(files, newListed(path, info))
		}
	}
	slices.SortStableFunc(files, func(a, b *Listed) int {
		return cmp.Or(a.Time.Compare(b.Time), a.backup.written.Compare(b.backup.written))
	})
	return files, nil
}

func listDirectory(path string) (files []*Listed, _ error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, console.UsageError(datadir.Hint(err, path), "%w", err)
	}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() && standardName.MatchString(entry.Name()) {
			files = append(files, newListed(filepath.Join(path, entry.Name()), info))
		}
	}
	if len(files) == 0 {
		return nil, console.Fail(console.ExitFailed, fmt.Errorf("%s has no backup with a name that etcdops has given", path),
			prose.F("to check other files, name them; to save a backup there: `%s`", console.Quote("etcdops", "backup", path)))
	}
	return files, nil
}

func newListed(path string, info fs.FileInfo) *Listed {
	b, _ := parseName(info.Name(), info.ModTime())
	b.written = info.ModTime()
	return &Listed{Checked: Checked{path, storage.Snapshot{Revision: b.revision, Size: info.Size()}}, Time: b.time().UTC(), Verdict: skipped, backup: b}
}

// verify sets the verdict.
func (f *Listed) verify(ctx context.Context, c *console.Console) {
	snapshot, err := ReadFile(ctx, c, f.File, storage.VerifySnapshot)

	switch f.err = err; {
	case err == nil:
		f.Verdict, f.Snapshot = intact, *snapshot
	case errors.As(err, new(storage.DamagedError)):
		f.Verdict, f.Problem = damaged, err.Error()
	default:
		f.Verdict, f.Problem = unreadable, err.Error()
	}
}

func printOne(c *console.Console, f *Listed, format string) error {
	if f.Verdict != intact {
		return f.err
	}
	if len(f.Alarms) > 0 {
		c.Notef("it was saved during the alarm %s", strings.Join(f.Alarms, " and "))
	}
	line := console.Textf("%s is intact: %s", nameOfInput(f.File), describe(&f.Snapshot))
	if f.Version != "" {
		line += console.Textf(", from etcd %s", f.Version)
	}
	return c.Print(format, f.Checked, console.Page{Verdict: line + "."})
}

// markMeanings explains the marks below a table.
var markMeanings = map[string]string{
	behind:   "-behind: the revision had gone back, so an earlier backup may have more data",
	doubtful: "-doubtful: saved without a quorum, during CORRUPT, or in a split",
}

// wideTable is the width from which a table has room for whole names.
const wideTable = 110

func listPage(files []*Listed, width int) console.Page {
	table := console.Table{Header: []string{"NAME", "AGE", "REVISION", "KEYS", "SIZE", "VERDICT"}}
	var page console.Page
	counts := map[string]int{}
	for _, f := range files {
		name, age, keys := f.File, console.Duration(time.Since(f.Time)), ""
		if !slices.ContainsFunc(files, func(other *Listed) bool { return filepath.Dir(other.File) != filepath.Dir(f.File) }) {
			name = filepath.Base(name)
		}
		hasOtherCluster := slices.ContainsFunc(files, func(other *Listed) bool { return cmp.Or(other.backup.cluster, f.backup.cluster) != f.backup.cluster })
		if width > 0 && width < wideTable && !hasOtherCluster { // a shell understands the shorter name
			name = strings.Replace(name, "etcd-"+f.backup.cluster+"-", "*", 1)
		}
		switch {
		case f.isPipe:
			age = ""
		case isAfterNow(f.Time, time.Now()):
			age = "future"
		}
		if f.Verdict == intact {
			keys = humanize.Comma(f.Keys)
		}
		table.Add(name, age, f.Revision, keys, humanize.Bytes(uint64(f.Size)), f.Verdict)
		page.Note("", f.Problem)
		page.Note("", f.remark)
		page.Note("", markMeanings[f.backup.mark])
		counts[f.Verdict]++
	}
	table.AlignRight(1, 2, 3, 4)

	var parts []string
	for _, verdict := range []string{intact, damaged, unreadable, skipped} {
		if counts[verdict] > 0 {
			parts = append(parts, fmt.Sprint(counts[verdict], " ", verdict))
		}
	}
	page.Verdict = console.Textf("%s: %s.", console.Counted(int64(len(files)), "backup"), strings.Join(parts, ", "))
	page.Tables, page.Healthy = []console.Table{table}, counts[damaged]+counts[unreadable] == 0
	return page
}

// listFailure returns the error for the files that have failed the check, or nil.
func listFailure(failed []*Listed) error {
	if len(failed) == 0 {
		return nil
	}
	newest := failed[len(failed)-1].err
	return console.FailHintOnly(console.ExitFailed, newest, console.Hint(newest))
}
