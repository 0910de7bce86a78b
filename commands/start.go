package commands

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"

	"etcdops/commands/agent"
	"etcdops/commands/config"
)

func newProxyStartCommand(env *Env) *cli.Command {
	return &cli.Command{
		Name:     "start",
		Category: categoryStart,
		Usage:    "run the proxy: an etcd endpoint on this machine",
		Description: `Listens for etcd clients, and forwards each request to a healthy member. It finds the cluster
through the first of the five numbered flags that works.

If none is set, it asks localhost:2380 and localhost:7001. After a restart, it first tries the members
in its cluster file. Each flag can also be an ETCD_ variable, or a key in --config-file.

Usual flags: discovery discovery-token discovery-srv initial-cluster endpoints listen-client-urls data-dir

Examples:
  etcdops proxy start --initial-cluster http://10.0.0.1:2380
  etcdops proxy start --endpoints https://m1:2379 --cacert ca.crt
  etcdops proxy start --discovery-srv example.org --proxy readonly
  etcdops proxy start --config-file /etc/etcdops/proxy.yaml`,
		Flags: config.Flags(nil),
		Action: func(c *cli.Context) error {
			conf, err := waitForConfig(c, env)
			if err != nil || conf == nil {
				return err
			}
			return runProxyStart(c.Context, env, conf)
		},
	}
}

// waitForConfig reads the proxy's settings, and waits for a missing config file. It returns nil if a
// signal arrives first.
func waitForConfig(c *cli.Context, env *Env) (conf *config.Config, err error) {
	ctx, stop := signal.NotifyContext(c.Context, os.Interrupt, syscall.SIGTERM)
	defer stop()
	hangups := make(chan os.Signal, 1)
	if env.StderrWidth == 0 { // otherwise, it means that the terminal is closed
		signal.Notify(hangups, syscall.SIGHUP) // never stopped: until the agent runs, SIGHUP would end the process
	}
	err = agent.Retry(ctx, hangups, &config.Config{}, &env.Console, func() error {
		values, err := config.NewGiven(c, env.Getenv).ReadForStart(ctx)
		if err == nil {
			conf, err = values.Parse()
		}
		return err
	})
	return conf, err
}

// runProxyStart runs the agent. It puts a queue in front of standard error, which runApp flushes.
func runProxyStart(ctx context.Context, env *Env, conf *config.Config) error {
	unqueued := env.Console
	env.Stderr = conf.Log(&unqueued).Queue()
	return agent.Run(ctx, agent.Env{Console: &env.Console, RunDir: env.RunDirs[0], Version: readVersions().Etcdops, Journaled: env.Journaled, Kept: env.kept}, conf)
}
