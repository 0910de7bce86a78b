//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// faultVariable is set in a copy of this program that measures one fault, a far member, or the
	// commands in one situation. Its value is a key of namespaced. The copy runs in network and mount
	// namespaces of its own, so its links, its firewall rules and its name server don't affect the machine.
	faultVariable = "BENCH_FAULT"
	// figureFormat is a line of the file NAME.figures, which the copy writes: variant, metric, value.
	figureFormat = "%q %q %g\n"
)

// namespaced returns the measurements that a copy can make, by name.
func namespaced() map[string]func(ctx context.Context, l *lab, r *result) error {
	all := map[string]func(context.Context, *lab, *result) error{farLoad: measureFarMember, transfersLoad: measureFarTransfers}
	for _, distance := range slowDistances {
		all[slowReadersAt(distance)] = func(ctx context.Context, l *lab, r *result) error { return measureSlowReaders(ctx, l, r, distance) }
	}
	for _, f := range allNetworkFaults() {
		all[f.name] = f.run
	}
	for _, f := range allFailoverFaults() {
		all[f.name] = f.measure
	}
	for _, s := range allSituations() {
		all[s.load()] = s.measure
	}
	return all
}

// unshareCommand returns the command that runs a program in new namespaces, after trying it.
func unshareCommand(ctx context.Context) (string, error) {
	flags := "--net --mount --propagation private"
	if os.Geteuid() != 0 {
		flags += " --map-root-user"
	}
	if _, err := output(ctx, "unshare", append(strings.Fields(flags), "sh", "-c", "ip link && nft list tables")...); err != nil {
		return "", errors.New("this load requires root or user namespaces, and unshare, ip and nft in PATH")
	}
	return "unshare " + flags, nil
}

// measureNetworkFaults measures one round of all network faults. Their clients mostly wait, so the
// faults run at the same time, each with its own cluster and proxy.
func (r *result) measureNetworkFaults(ctx context.Context, l *lab) error {
	var names []string
	for _, f := range allNetworkFaults() {
		names = append(names, f.name)
	}
	return r.measureInNamespaces(ctx, l, max(r.time, time.Minute), names...)
}

// measureInNamespaces starts a copy of this program for each name, and adds the copies' figures.
// The length is that of one measurement.
func (r *result) measureInNamespaces(ctx context.Context, l *lab, length time.Duration, names ...string) error {
	unshare, err := unshareCommand(ctx)
	if err != nil {
		return err
	}
	self, selfErr := os.Executable()
	_, buildErr := l.program(ctx, "etcdops")
	if err := errors.Join(selfErr, buildErr); err != nil {
		return err
	}
	var programs []string
	for name, path := range l.programs {
		programs = append(programs, name+"="+path)
	}
	for _, name := range names {
		// The C library's resolver might ask a daemon outside the namespaces.
		command := fmt.Sprintf("GODEBUG=netdns=go %s=%s %s %s -rounds %d -time %v %s",
			faultVariable, name, unshare, self, r.rounds, length, strings.Join(programs, " "))
		if _, err := l.start(ctx, name, command); err != nil {
			return err
		}
	}
	for _, p := range l.processes {
		<-p.done
		if err := errors.Join(ctx.Err(), p.failure()); err != nil {
			return err
		}
		if err := r.readFigures(filepath.Join(l.dir, p.name+".figures")); err != nil {
			return err
		}
	}
	return nil
}

// runInNamespace is the main function of the copy. Its files are in the working directory.
// Each of the programs has the form NAME=PATH.
func runInNamespace(ctx context.Context, name string, programs []string, rounds int, length time.Duration) error {
	interfaces, listErr := net.Interfaces()
	dir, dirErr := os.Getwd()
	if err := errors.Join(listErr, dirErr); err != nil {
		return err
	}
	// In a new network namespace, all interfaces are down.
	inUse := slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Flags&net.FlagUp != 0 })
	measure := namespaced()[name]
	if inUse || measure == nil {
		return fmt.Errorf("%s is for internal use: unset it", faultVariable)
	}
	if _, err := output(ctx, "ip", "link", "set", "lo", "up"); err != nil {
		return err
	}
	b := &bench{dir: dir, loopback: 1, programs: map[string]string{}}
	for _, program := range programs {
		name, path, _ := strings.Cut(program, "=")
		b.programs[name] = path
	}
	r := &result{workload: &workload{rounds: rounds, time: length}}
	if err := b.inLab(ctx, func(ctx context.Context, l *lab) error { return measure(ctx, l, r) }); err != nil {
		return err
	}
	return r.writeFigures(name + ".figures")
}

func (r *result) writeFigures(path string) error {
	var text []byte
	for _, f := range r.figures {
		text = fmt.Appendf(text, figureFormat, f.variant, f.metric, f.value)
	}
	return os.WriteFile(path, text, 0o600)
}

func (r *result) readFigures(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		var f figure
		if _, err := fmt.Sscanf(line, figureFormat, &f.variant, &f.metric, &f.value); err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		r.add(f.variant, f.metric, f.value)
	}
	return nil
}
