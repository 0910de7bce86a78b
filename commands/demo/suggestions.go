package demo

import (
	"fmt"
	"os/exec"

	"etcdops/commands/console"
	"etcdops/promote/etcd"
)

// srvVariable makes etcdctl ignore its endpoints, so it would write to the cluster in that domain instead of the demo's.
const srvVariable = "ETCDCTL_DISCOVERY_SRV"

// explain prints what to type next.
func (d *demo) explain() {
	fmt.Fprintln(d.env.Stdout)
	for _, line := range append(d.clientCommands(), d.ownCommands()...) {
		fmt.Fprintln(d.env.Stdout, console.CommandLine(line, d.env.StdoutWidth))
	}
	fmt.Fprintln(d.env.Stdout)
	if d.Keep != "" {
		d.say("Ctrl-C stops everything. The data and logs stay in %s.", d.Keep)
		return
	}
	d.say("Ctrl-C stops and removes everything.")
}

// clientCommands returns the commands that write a key.
func (d *demo) clientCommands() []string {
	endpoint := d.conf.ListenClientURLs[0].String()
	if _, err := exec.LookPath("etcdctl"); err == nil {
		return []string{"unset " + srvVariable, "export ETCDCTL_ENDPOINTS=" + console.Quote(endpoint), "etcdctl put foo bar"}
	}
	return []string{programName(d.self) + " etcdctl put foo bar --endpoints " + console.Quote(endpoint)}
}

// ownCommands returns commands of etcdops. They name the data directory, so that they never reach another proxy: not
// if one starts later, and not after the demo has ended.
func (d *demo) ownCommands() []string {
	command := func(words ...string) string {
		return programName(d.self) + " proxy " + console.Quote(append(words, "--data-dir", d.conf.DataDir)...)
	}
	lines := []string{command("members"), command("discover")}
	if d.KillEvery > 0 { // a promotion needs a stable cluster
		return lines
	}
	path := d.binary.Path
	if d.Etcd == etcd.Embedded {
		path = etcd.Embedded
	}
	promote := []string{"promote", fmt.Sprint("m", d.Size+1), "--peer-urls", d.sparePeer, "--etcd", path}
	if d.ListenURLs != d.spareClient { // a socket or 0.0.0.0 can't be advertised
		promote = append(promote, "--advertise-client-urls", d.spareClient)
	}
	return append(lines, command(promote...)+" -- --unsafe-no-fsync") // otherwise, a temporary directory is refused
}

// programName returns what a shell needs to run this program, whose path is own.
func programName(own string) string {
	if fromGoRun() {
		return "go run ."
	}
	if path, err := exec.LookPath("etcdops"); err == nil && path == own {
		return "etcdops"
	}
	return console.Quote(own)
}
