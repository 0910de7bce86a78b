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
	return prose.F("let it be verified in TMPDIR, in bash and with the same flags: `%s`", savePipeline(">"+console.Quote(stem)))
}

var (
	// remotePath matches the beginning of a URL, or of a path as scp writes it.
	remotePath = regexp.MustCompile(`^\w[\w.@+-]*:`)
	// timeOfDay matches a name whose first colon is that of a time.
	timeOfDay = regexp.MustCompile(`^[^:@]*\d:\d\d`)
)

// remoteHints returns how to save to a path on another machine, and how to check it. Both are "" for a local path.
func remoteHints(remote string) (save, check prose.Text) {
	if !remotePath.MatchString(remote) || timeOfDay.MatchString(remote) {
		return "", ""
	}
	if object, isS3 := strings.CutPrefix(remote, "s3://"); isS3 {
		return prose.F("use a pipe, in bash and with the same flags: `%s`", savePipeline("| aws s3 cp - "+console.Quote("s3://"+stemOf(object)))),
			prose.F("check it through a pipe: `%s`", checkPipeline("aws", "s3", "cp", remote, "-"))
	}
	if strings.Contains(remote, "://") {
		return "let `etcdops backup -` write into a pipe, to a program that uploads it under a new name",
			"let a program download it into a pipe, to `etcdops backup --check -`"
	}

	host, file, _ := strings.Cut(remote, ":")
	file = strings.TrimPrefix(file, "~/") // ssh starts there, and a quoted ~ isn't expanded
	upload := console.Quote("ssh", host, "umask 077; cat >"+console.Quote(stemOf(file)))
	return prose.F("for a local file, begin with ./; otherwise, use a pipe, in bash and with the same flags: `%s`", savePipeline("| "+upload)),
		prose.F("check it through a pipe: `%s`", checkPipeline("ssh", host, console.Quote("cat", file)))
}

// stemOf returns the beginning of a new backup's path, for the path of a file or a directory.
func stemOf(target string) string {
	if stem, isFile := strings.CutSuffix(target, ".db"); isFile {
		return stem
	}
	return path.Join(target, "etcd")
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
			return prose.F("it is compressed; to use it, unpack it: `(umask 077; %s >unpacked.db)`; to check it: `%s`",
				console.Quote(program[0], program[1], path), checkPipeline(program[0], program[1], path))
		}
	}
	return "if it is compressed or encrypted, unpack it first; otherwise, use another backup"
}
