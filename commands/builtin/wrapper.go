package builtin

import (
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"

	"etcdops/discover/datadir"
)

// markPrefix begins the variable that identifies the arguments that a tool got from this program. Its presence alone
// proves no loop, because a job under "etcdctl lock" inherits it too.
const markPrefix = "ETCDOPS_TOOL_CALL="

// Mark returns the variables for a tool that gets these arguments, so that [Unwrap] recognizes them.
func Mark(args, environ []string) []string {
	others := slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { return strings.HasPrefix(entry, markPrefix) })
	return append(others, markOf(args))
}

// Unwrap reports whether the tool in PATH is a wrapper that has passed its arguments back to this program. If so, it
// returns them without those that the wrapper has added. Otherwise, it returns args.
func Unwrap(args, environ []string) (_ []string, isWrapped bool) {
	parents, _ := datadir.ReadKernelFile(fmt.Sprintf("/proc/%d/environ", os.Getppid())) // sudo doesn't pass the variable on
	for _, entry := range slices.Concat(environ, strings.Split(string(parents), "\x00")) {
		var count int
		_, err := fmt.Sscanf(entry, markPrefix+"%d:", &count)
		for first := 0; err == nil && count >= 0 && first+count <= len(args); first++ {
			if markOf(args[first:first+count]) == entry {
				return args[first : first+count], true
			}
		}
	}
	return args, false
}

// markOf has only a checksum of the arguments, which may be long, or contain a password.
func markOf(args []string) string {
	return fmt.Sprintf("%s%d:%x", markPrefix, len(args), crc32.ChecksumIEEE([]byte(strings.Join(args, "\x00"))))
}
