package backup

import (
	"bytes"
	"os"
	"path"
	"regexp"
	"strings"

	"etcdops/commands/console"
	"etcdops/discover/prose"
)

// Other programs compress, encrypt and upload backups. This file has the hints that name them.

// savePipeline returns a command line that saves a backup. into ends with the beginning of the file's name. The name has
// the time, because a failure still leaves an empty file, which must not replace an older backup.
func savePipeline(into string) string {
	return "(set -o pipefail; umask 077; etcdops backup - " + into + "-$(date +%FT%H%M%S).db)"
}

// checkPipeline returns a command line that checks what a program prints.
func checkPipeline(program ...string) string {
	return console.Quote(program...) + " | etcdops backup --check -"
}

// mountHint is for a mount on which a file can't be verified. stem is the beginning of a file's path there.
func mountHint(stem string) prose.Text {
	return prose.F("let it be verified in TMPDIR, with the same flags: `%s`", savePipeline(">"+console.Quote(stem)))
}

// remotePath is a path on another machine, as aws and scp write it.
type remotePath struct{ scheme, host, path string }

var (
	urlPath = regexp.MustCompile(`^([a-z][a-z0-9+]*)://([^/]*)/*(.*)$`)
	scpPath = regexp.MustCompile(`^(\w[\w.@-]*):(?:~/)?(.*)$`)
	// timeOfDay matches a name whose first colon is that of a time.
	timeOfDay = regexp.MustCompile(`^[^:]*\d:\d\d`)
)

// parseRemote returns nil for a local path.
func parseRemote(text string) *remotePath {
	if match := urlPath.FindStringSubmatch(text); match != nil {
		return &remotePath{match[1], match[2], match[3]}
	}
	if match := scpPath.FindStringSubmatch(text); match != nil && !timeOfDay.MatchString(text) {
		return &remotePath{"", match[1], match[2]}
	}
	return nil
}

func (r *remotePath) saveHint() prose.Text {
	stem, isFile := strings.CutSuffix(r.path, ".db")
	if !isFile {
		stem = path.Join(stem, "etcd")
	}
	switch r.scheme {
	case "":
		return prose.F("for a local file, begin with ./; otherwise, use a pipe, with the same flags: `%s`",
			savePipeline("| "+console.Quote("ssh", r.host, "umask 077; cat >"+console.Quote(stem))))
	case "s3":
		return prose.F("use a pipe, with the same flags: `%s`", savePipeline("| aws s3 cp - "+console.Quote("s3://"+r.host+"/"+stem)))
	}
	return "let `etcdops backup -` write into a pipe, to a program that uploads it under a new name"
}

func (r *remotePath) checkHint() prose.Text {
	switch r.scheme {
	case "":
		return prose.F("check it through a pipe: `%s`", checkPipeline("ssh", r.host, console.Quote("cat", r.path)))
	case "s3":
		return prose.F("check it through a pipe: `%s`", checkPipeline("aws", "s3", "cp", "s3://"+r.host+"/"+r.path, "-"))
	}
	return "let a program download it into a pipe, to `etcdops backup --check -`"
}

// unpackers has the programs that print the content of a packed file, by its first bytes. k3s uses zip.
var unpackers = map[string][]string{
	"\x1f\x8b":         {"gzip", "-dc"},
	"PK\x03\x04":       {"unzip", "-p"},
	"\x28\xb5\x2f\xfd": {"zstd", "-dc"},
}

// unpackHint is for a file that isn't a snapshot. The file may be a copy of the pipe at path.
func unpackHint(path string, file *os.File) prose.Text {
	head := make([]byte, 4)
	_, _ = file.ReadAt(head, 0) // a short file has no match
	if file.Name() != path {
		path = "FILE"
	}
	for magic, program := range unpackers {
		if bytes.HasPrefix(head, []byte(magic)) {
			return prose.F("it is compressed, so unpack it for a restore; to check it: `%s`", checkPipeline(program[0], program[1], path))
		}
	}
	return "if it is compressed or encrypted, unpack it first; otherwise, use another backup"
}
