package scripttest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// nobody implements the program "nobody", which runs another program as a user without permissions.
// A script says "needs root" first.
//
//	nobody PROGRAM [ARG...]
func nobody(programs map[string]func(args []string) error, args []string) error {
	if len(args) == 0 || programs[args[0]] == nil {
		return errors.New("usage: nobody PROGRAM [ARG...]")
	}
	const id = 65534 // "nobody" on most systems
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(id), syscall.Setuid(id)); err != nil {
		return err
	}
	os.Args = args
	return programs[args[0]](args[1:])
}

// running implements the program "running". It prints the processes whose command line contains
// TEXT, and fails if there are none.
//
//	running TEXT
func running(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: running TEXT")
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return err
	}
	err = errors.New("no process")
	for _, p := range all {
		words, _ := p.CmdLine()
		if line := strings.Join(words, " "); p.PID != os.Getpid() && strings.Contains(line, args[0]) {
			fmt.Println(p.PID, line)
			err = nil
		}
	}
	return err
}

// damage implements the program "damage". It flips a bit of a key in each branch page of a database, as a bad disk may.
// An etcd that has the file open keeps serving.
//
//	damage FILE
func damage(args []string) error {
	const flagsAt, isBranch, secondEntryAt = 8, 1, 32
	content, err := os.ReadFile(args[0])
	file, openErr := os.OpenFile(args[0], os.O_WRONLY, 0)
	if err := errors.Join(err, openErr); err != nil {
		return err
	}
	defer file.Close()

	err = errors.New("it has no branch page")
	for at := 0; at < len(content); at += os.Getpagesize() {
		page := content[at:]
		if binary.NativeEndian.Uint64(page) == uint64(at/os.Getpagesize()) && page[flagsAt] == isBranch {
			key := secondEntryAt + int(binary.NativeEndian.Uint32(page[secondEntryAt:]))
			_, err = file.WriteAt([]byte{page[key+5] ^ 1}, int64(at+key+5))
		}
	}
	return err
}

// tear implements the program "tear". It fills each page of a database that has a text with zeros, as if
// the disk had lost it. If only the last commit has written the text, that commit is torn.
//
//	tear FILE TEXT
func tear(args []string) error {
	content, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	file, err := os.OpenFile(args[0], os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	err = errors.New("it doesn't have that text")
	size := os.Getpagesize()
	for at := 0; at < len(content); at += size {
		if bytes.Contains(content[at:at+size], []byte(args[1])) {
			_, err = file.WriteAt(make([]byte, size), int64(at))
		}
	}
	return err
}

// KillChildren kills the child processes of this process, and returns when they have exited.
func KillChildren() {
	all, err := procfs.AllProcs()
	if err != nil {
		panic(err)
	}
	for _, p := range all {
		stat, err := p.Stat()
		if err != nil || stat.PPID != os.Getpid() {
			continue
		}
		_ = syscall.Kill(p.PID, syscall.SIGKILL)
		for err == nil && stat.State != "Z" {
			time.Sleep(time.Millisecond)
			stat, err = p.Stat()
		}
	}
}
