package commands

import (
	"cmp"
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/cmdline"
	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/commands/flagspec"
	"etcdops/commands/promotion"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

func newProxyPromoteCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:      "promote",
		Category:  categoryChange,
		Usage:     "make this machine a member of the cluster",
		ArgsUsage: "NAME [-- " + cmdline.EtcdArgs + "]",
		Description: `Turns this machine's proxy into the member NAME, after you confirm the plan.

No client request fails, except with etcd 3.4, for which the proxy stops first. Clients must open
their watches again. If values are missing, such as the name, URLs or certificates, the command
prints the complete line. Ctrl-C stops only this command. The promotion continues: to see its
progress, run the command again. --peer-urls can also be written as --initial-advertise-peer-urls.

Usual flags: peer-urls advertise-client-urls etcd dry-run yes

Examples:
  etcdops proxy promote m4 --peer-urls http://10.0.0.4:2380 \
      --advertise-client-urls http://10.0.0.4:2379
  etcdops proxy promote --continue
  etcdops proxy promote --update -- --quota-backend-bytes=8000000000`,
		Flags: promoteFlags(),
		Action: interruptible(func(ctx context.Context, c *cli.Context) error {
			opts, err := readPromoteOptions(env, c)
			if err != nil {
				return err
			}
			return promotion.Promote(ctx, env.finder(), opts)
		}),
	}
}

func promoteFlags() []cli.Flag {
	choice := func(name, value, usage string, values ...string) cli.Flag {
		return &flagspec.Choice{StringFlag: cli.StringFlag{Name: name, Value: value, Usage: usage}, Values: values}
	}
	return append([]cli.Flag{
		&cli.StringFlag{Name: "peer-urls", Aliases: []string{"initial-advertise-peer-urls"}, Usage: "`URLS` at which the other members reach this one"},
		&cli.StringSliceFlag{Name: "replace", KeepSpace: true, Usage: "take the place of the member with this `NAME` or ID, which is removed"},
		&cli.BoolFlag{Name: "update", Usage: "change the URLs, the etcd or the flags of this machine's member for its next start; \"-- --NAME=\" removes a flag"},
		choice("stage", "", "stop after this `STAGE`: \"env\" only adds the member and prints its variables, so that you can start etcd yourself", "env"),
		&cli.StringFlag{Name: "listen-peer-urls", Usage: "`URLS` to listen on for other members (default: the advertised ones)"},
		&cli.StringFlag{Name: "advertise-client-urls", Usage: "`URLS` at which clients can reach this machine (default: the proxy's)"},
		&cli.StringFlag{Name: "etcd", Usage: "`PATH` of the etcd to run, or \"embedded\" for the built-in one (default: the etcd on the proxy's PATH)"},
		&cli.DurationFlag{Name: "stall-timeout", Value: promote.DefaultStallTimeout, Usage: "undo the promotion if the new member gets no data for this `TIME`"},
		choice("env-format", promote.FormatShell, "print the variables as `FORMAT`",
			promote.FormatShell, promote.FormatEnvFile, promote.FormatSystemd, promote.FormatJSON),
	}, promotion.Flags("undo a promotion; only possible until the new member can vote")...)
}

func readPromoteOptions(env *Env, c *cli.Context) (*promotion.Options, error) {
	opts, err := promotion.ReadOptions(env.finder(), c, env.Environ)
	if err != nil {
		return nil, err
	}
	opts.StallTimeout, opts.EnvFormat, opts.HasEnvFormat = c.Duration("stall-timeout"), c.String("env-format"), c.IsSet("env-format")
	for _, flag := range []string{"peer-urls", "listen-peer-urls", "advertise-client-urls"} {
		if err := config.CheckList("--"+flag, c.String(flag)); err != nil {
			return nil, err
		}
	}
	opts.Request = promote.Request{
		PeerURLs: config.SplitList(c.String("peer-urls")), ListenPeerURLs: config.SplitList(c.String("listen-peer-urls")),
		AdvertiseClientURLs: config.SplitList(c.String("advertise-client-urls")), Etcd: c.String("etcd"), AddOnly: c.String("stage") != "",
		Update: c.Bool("update"),
	}
	switch replaced := c.StringSlice("replace"); {
	case len(replaced) > 1:
		return nil, console.UsageError("one promotion replaces one member; `etcdops proxy members` prints the commands that remove the others",
			"--replace takes only one name or ID")
	case c.IsSet("replace") && strings.TrimSpace(cmp.Or(replaced...)) == "": // otherwise, a script's unset variable would add a voter
		return nil, console.UsageError("give it a value, or leave it out", "--replace is empty")
	case len(replaced) == 1:
		opts.Request.Replace = replaced[0]
	}

	words := c.Args().Slice()
	if len(words) > 0 && !strings.HasPrefix(words[0], "-") {
		opts.Request.Name, words = words[0], words[1:]
	}
	if len(words) > 0 && strings.HasPrefix(words[0], "http") && len(opts.Request.PeerURLs) == 0 { // as in etcdctl 2's "member add"
		opts.Request.PeerURLs, words = config.SplitList(words[0]), words[1:]
	}
	if len(words) > 0 && !strings.HasPrefix(words[0], "-") {
		return nil, console.UsageError("use one name for the member, and put etcd's own flags after --", "unexpected argument %q", words[0])
	}
	for _, flag := range etcd.SplitFlags(words) {
		if flag.Name == "" {
			return nil, console.UsageError("write etcd's flags as --NAME=VALUE", "unexpected argument %q", flag.Words[0])
		}
	}
	opts.Request.EtcdFlags = words
	return opts, nil
}
