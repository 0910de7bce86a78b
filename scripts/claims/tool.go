//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"etcdops/scripts/claims/lab"
)

// answerTimeout is several times as long as the slowest answer.
const answerTimeout = 2 * time.Minute

// clientFiles are the flags with which etcdops connects to the members.
var clientFiles = []string{"--cacert=ca.crt", "--cert=client.crt", "--key=client.key"}

// tool runs etcdops on one machine.
type tool struct {
	path    string
	cluster *cluster
	machine *lab.Machine
	target  []string     // the flags that tell a command whom to ask
	proxy   *lab.Process // nil if commands ask the members directly
	log     *lab.Transcript
}

// answer is the result of a command.
type answer struct {
	exitCode       int
	stdout, stderr string
}

// permission is the answer to --may-stop.
type permission struct {
	approved  bool   // the exit code was 0
	MayStop   bool   `json:"may_stop"`
	Code      string `json:"code"` // optional
	Reason    string `json:"reason"`
	Unchecked []struct {
		Code    string   `json:"code"`
		Members []string `json:"members"`
	} `json:"unchecked"` // optional
}

// connect prepares the route to the cluster. If that is a proxy, it blocks until the proxy serves.
func (t *tool) connect(ctx context.Context, r route) (err error) {
	var urls []string
	for _, m := range t.cluster.voters() {
		urls = append(urls, m.clientURL())
	}
	t.machine = t.cluster.asker
	source := []string{"--endpoints=" + strings.Join(urls, ",")}
	switch r {
	case direct:
		t.target = slices.Concat(source, clientFiles)
		return nil
	case proxyWithPeers:
		source = []string{
			"--initial-cluster=" + initialCluster(t.cluster.voters()),
			"--peer-trusted-ca-file=ca.crt", "--peer-client-cert-file=client.crt", "--peer-client-key-file=client.key",
		}
	}
	t.target = []string{"--data-dir=proxy"}
	line := slices.Concat([]string{t.path, "proxy", "start", "--open-to=local"}, t.target, source, clientFiles)
	if t.proxy, err = lab.Start(ctx, t.machine, t.cluster.dir, "proxy", line); err != nil {
		return err
	}
	return t.waitForProxy(ctx)
}

// waitForProxy blocks until the proxy serves.
func (t *tool) waitForProxy(ctx context.Context) error {
	return until(ctx, func(ctx context.Context) error {
		a, err := t.run(ctx, "status", "--check")
		if err == nil && a.exitCode != 0 {
			return errors.New(a.firstLine())
		}
		return err
	})
}

// saysWritesWork returns the field "writes" of the verdict. If the command fails instead, for example
// because it reaches no member, that counts as false.
func (t *tool) saysWritesWork(ctx context.Context) (bool, error) {
	a, err := t.run(ctx, "members", "-o", "json")
	if err != nil {
		return false, err
	}
	var verdict struct {
		Writes *bool `json:"writes"`
	}
	if json.Unmarshal([]byte(a.stdout), &verdict) == nil && verdict.Writes != nil {
		return *verdict.Writes, nil
	}
	if a.exitCode == 0 {
		return false, fmt.Errorf(`the answer has no field "writes": %s`, a.firstLine())
	}
	return false, nil
}

// mayStop asks whether a member may stop.
func (t *tool) mayStop(ctx context.Context, name string) (*permission, error) {
	a, err := t.run(ctx, "members", "--may-stop", name, "-o", "json")
	if err != nil {
		return nil, err
	}
	var page struct {
		Permission *permission `json:"may_stop"`
	}
	if err := json.Unmarshal([]byte(a.stdout), &page); err != nil || page.Permission == nil {
		page.Permission = &permission{Reason: fmt.Sprintf("exit code %d, %s", a.exitCode, firstLine(a.stderr))}
	}
	p := page.Permission
	p.approved = a.exitCode == 0
	if p.approved != p.MayStop {
		return nil, fmt.Errorf("the exit code is %d, but may_stop is %t", a.exitCode, p.MayStop)
	}
	return p, nil
}

// run runs "etcdops proxy ARGS". It fails if the command hangs or crashes, but not for its exit code.
func (t *tool) run(ctx context.Context, args ...string) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	cmd := lab.Command(ctx, t.cluster.dir, slices.Concat([]string{t.path, "proxy"}, args, t.target))
	return t.execute(ctx, t.machine, cmd, "etcdops proxy "+strings.Join(args, " "))
}

// execute is like run, for any command. typed is its name in the transcript.
func (t *tool) execute(ctx context.Context, on *lab.Machine, cmd *exec.Cmd, typed string) (answer, error) {
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	began := time.Now()
	err := on.Do(cmd.Run)
	a := answer{exitCode: cmd.ProcessState.ExitCode(), stdout: stdout.String(), stderr: stderr.String()}
	t.log.Printf("%s: exit code %d after %.1fs\n%s%s", typed, a.exitCode, time.Since(began).Seconds(), a.stdout, a.stderr)
	if a.exitCode < 0 || strings.Contains(a.stderr, "\ngoroutine ") {
		return a, fmt.Errorf("%s: %w: %s", typed, cmp.Or(ctx.Err(), err), firstLine(a.stderr))
	}
	return a, nil
}

func (a answer) firstLine() string { return firstLine(cmp.Or(a.stdout, a.stderr)) }

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// String returns the answer in a few words, with what the tool couldn't check.
func (p *permission) String() string {
	text := "approved"
	if !p.approved {
		text = "refused (" + cmp.Or(p.Code, p.Reason) + ")"
	}
	for _, u := range p.Unchecked {
		text += fmt.Sprintf(", unchecked %s %v", u.Code, u.Members)
	}
	return text
}
