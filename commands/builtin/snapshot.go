package builtin

import (
	"cmp"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
)

// snapshotCommand returns "etcdutl snapshot", and the arguments for it. etcdutl's global flags are in its package main,
// which can't be imported.
func snapshotCommand(args []string) (*cobra.Command, []string) {
	command := etcdutl.NewSnapshotCommand()
	command.Annotations = map[string]string{"cobra_annotation_command_display_name": "etcdops etcdutl snapshot"}
	command.SilenceUsage = true // it would push the error about a flag off the screen
	command.CompletionOptions.DisableDefaultCmd = true
	command.PersistentFlags().StringVarP(&etcdutl.OutputFormat, "write-out", "w", "simple", "print as simple, table, json, fields or protobuf")
	command.PersistentFlags().DurationVar(&etcdutl.FlockTimeout, "timeout", 10*time.Second, "wait this long for a locked database; 0 means no limit")
	if n := slices.Index(args, "snapshot"); n >= 0 {
		args = slices.Concat(args[:n], args[n+1:])
	}
	return command, args
}

// SnapshotCall is a command line of "etcdutl snapshot status" or "etcdutl snapshot restore".
type SnapshotCall struct {
	File           string
	SkipsHashCheck bool
	DataDir        string // "" unless it is a restore
	WALDir         string // "" if the log goes into DataDir
}

// Restores reports whether the call creates a data directory.
func (c *SnapshotCall) Restores() bool { return c.DataDir != "" }

// ParseSnapshotCall reads etcdutl's arguments. It returns nil for other commands, and if etcdutl will only print its usage.
func ParseSnapshotCall(args []string) *SnapshotCall {
	root, rest := snapshotCommand(args)
	command, rest, err := root.Find(rest)
	if err != nil || command == root || !slices.Contains(args, "snapshot") {
		return nil
	}
	command.FParseErrWhitelist.UnknownFlags = true // the etcdutl in PATH may have others
	flags := command.Flags()
	if command.ParseFlags(rest) != nil || flags.NArg() != 1 {
		return nil
	}

	call := &SnapshotCall{File: flags.Arg(0)}
	if command.Name() == "restore" {
		value := func(name string) string { return flags.Lookup(name).Value.String() }
		call.DataDir = cmp.Or(value("data-dir"), value("name")+".etcd")
		call.WALDir = value("wal-dir")
		call.SkipsHashCheck = value("skip-hash-check") == "true"
	}
	return call
}
