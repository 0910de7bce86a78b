package commands

import (
	"context"
	"errors"
	"strconv"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/commands/lookup"
	"etcdops/discover/prose"
)

type acceptOptions struct {
	ClusterID string
	DataDir   string // "" if not set
	Output    string
}

func newProxyAcceptClusterCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "accept-cluster",
		Category: categoryChange,
		Usage:    "follow a restored cluster that has a new ID",
		Description: `A proxy follows one cluster, identified by its ID. A restore with a new --initial-cluster-token
changes the ID. Requests then fail with status 503, and the error contains the new ID.
This command makes the proxy follow the new cluster without a restart. At least one member
must be reachable. With the same ID, it forgets a split, removed members and earlier revisions,
as needed after a cluster was re-created from its first member, or reverted to VM snapshots.
Clients lose the writes that the new cluster lacks, so don't accept the ID of a member that was
started without its data, or was restored alone: see etcdops help lost-data.

Examples:
  etcdops proxy accept-cluster cdf818194e3a8c32
  etcdops proxy accept-cluster cdf818194e3a8c32 --data-dir /tmp/proxy.etcd`,
		ArgsUsage: "CLUSTER_ID",
		Flags: []cli.Flag{
			lookup.DataDirFlag(),
			cmdline.OutputFlag(console.FormatJSON, console.FormatSimple),
		},
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			if c.Args().Len() != 1 {
				return console.UsageError("add the cluster's ID: `etcdops proxy accept-cluster CLUSTER_ID`; requests that fail with status 503 show the ID",
					"expected one cluster ID, got %d", c.Args().Len())
			}
			dataDir, err := env.finder().NamedDir(c)
			if err != nil {
				return err
			}
			return runProxyAcceptCluster(ctx, env, acceptOptions{ClusterID: c.Args().First(), DataDir: dataDir, Output: c.String(cmdline.Output)})
		}),
	}
}

func runProxyAcceptCluster(ctx context.Context, env *Env, opts acceptOptions) error {
	id, err := config.ParseClusterID(opts.ClusterID)
	if err != nil {
		return err
	}

	proxy, err := env.finder().Agent(ctx, opts.DataDir)
	if err != nil {
		return err
	}
	end := env.Await("looking for that cluster")
	answer, err := proxy.Client().AcceptCluster(ctx, id)
	end()
	var refused *control.RefusedError
	switch {
	case errors.As(err, &refused):
		return console.Fail(console.ExitRefused, err, prose.F("nothing was changed; to see which members answer: `etcdops proxy status%s`", proxy.Flag()))
	case err != nil:
		return proxy.Failure(ctx, err)
	}

	if answer.Pinned != 0 && answer.Pinned != answer.ClusterID {
		env.Notef("that proxy was started with --cluster-id %s: change this flag, or the proxy will refuse the new cluster at its next start", answer.Pinned)
	}

	verdict := console.Textf("The proxy now follows cluster %s, with %s.", answer.ClusterID, english.Plural(answer.Members, "member", ""))
	page := console.Page{Verdict: verdict}
	page.Note("", "This change only applies to "+proxy.Describe(ctx)+".")
	page.Note("", "After a restore or a split, restart the programs that watch keys or log in: they may miss changes, or hang on an old token.")
	if answer.Before != 0 && answer.Before != answer.ClusterID {
		page.Advise("To return to the previous cluster, which lacks the writes to this one, run this while one of its members answers:",
			"etcdops proxy accept-cluster "+answer.Before.String()+proxy.Flag())
	}
	page.Lines.Add(answer.ClusterID, answer.Before, strconv.Itoa(answer.Members), strconv.Itoa(answer.Endpoints))
	return env.Print(opts.Output, answer, page)
}
