package commands

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/urfave/cli/v2"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
)

func newVersionCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "version",
		Category: categoryMore,
		Usage:    "show the versions of etcdops, etcd and Go",
		Description: `Examples:
  etcdops version
  etcdops version -o json`,
		Flags: []cli.Flag{cmdline.OutputFlag(console.FormatJSON, console.FormatSimple)},
		Action: func(c *cli.Context) error {
			v := readVersions()
			page := console.Page{Verdict: console.Escape(v.String())}
			page.Lines.Add(programName, v.Etcdops)
			page.Lines.Add("etcd", v.Etcd)
			page.Lines.Add("go", v.Go)
			return env.Print(c.String(cmdline.Output), v, page)
		},
	}
}

// release is the version of etcdops. The scripts read it from this line, and a test compares the manual with it.
// It is a variable, so that scripts/release can build a release candidate.
var release = "2.1.0"

type versions struct {
	Etcdops string `json:"etcdops"`
	Commit  string `json:"commit,omitempty"` // "" if the build has no data from Git
	Date    string `json:"date,omitempty"`   // the time of the commit, in RFC 3339 format
	Etcd    string `json:"etcd"`
	Go      string `json:"go"`
}

// String returns the versions on one line.
func (v versions) String() string {
	source := ""
	if v.Commit != "" {
		source = fmt.Sprintf("commit %.7s, %.10s; ", v.Commit, v.Date)
	}
	return fmt.Sprintf("%s %s (%setcd %s, %s)", programName, v.Etcdops, source, v.Etcd, v.Go)
}

func readVersions() versions {
	v := versions{Etcdops: release, Etcd: etcdversion.Version, Go: runtime.Version()}
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range build.Settings {
			switch setting.Key {
			case "vcs.revision":
				v.Commit = setting.Value
			case "vcs.time":
				v.Date = setting.Value
			}
		}
	}
	return v
}
