//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// Etcd is a program that runs etcd.
type Etcd struct {
	Command []string
	Minor   int // 5 for 3.5.21
}

// Etcds are the programs that are available, with the oldest first.
type Etcds []Etcd

// FindEtcds asks each command for its version.
func FindEtcds(ctx context.Context, commands [][]string) (Etcds, error) {
	var all Etcds
	for _, line := range commands {
		e := Etcd{Command: line}
		out, err := Command(ctx, "/", slices.Concat(line, []string{"--version"})).Output()
		if err == nil {
			_, err = fmt.Sscanf(string(out), "etcd Version: 3.%d", &e.Minor)
		}
		if err != nil {
			return nil, fmt.Errorf("get the version of %s: %w", line[0], err)
		}
		all = append(all, e)
	}
	slices.SortStableFunc(all, func(a, b Etcd) int { return a.Minor - b.Minor })
	return all, nil
}

// Version returns the program with a minor version.
func (all Etcds) Version(minor int) (Etcd, error) {
	for _, e := range all {
		if e.Minor == minor {
			return e, nil
		}
	}
	return Etcd{}, fmt.Errorf("etcd 3.%d is needed: add it to -etcd", minor)
}

// Etcdctl returns the path of the etcdctl beside the etcd with a minor version, or else beside the
// newest one that has one.
func (all Etcds) Etcdctl(minor int) (string, error) {
	found := ""
	for _, e := range all {
		path := filepath.Join(filepath.Dir(e.Command[0]), "etcdctl")
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if e.Minor == minor {
			return path, nil
		}
		found = path
	}
	if found == "" {
		return "", errors.New("no program in -etcd has an etcdctl in its directory")
	}
	return found, nil
}
