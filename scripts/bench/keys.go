//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// The steps of the keys loads. A variant is a step with one database: see database.variant.
const (
	duOfFile       = "du --snapshot"
	snapshotStatus = "snapshot status"
	duOfCluster    = "du"
	plainBackup    = "backup"
	getAll         = "get -w json"
	undeleteKeys   = "undelete"
	mirrorKeys     = "restore and make-mirror"
)

const (
	keysTime = backupTime
	keysHeap = "heap MiB" // the peak of anonymous memory, with child processes
)

func keysLoads() []*workload {
	// With values of 100 kB, the deleted keys alone would fill the smaller database.
	small := database{name: "100 MB", size: 100e6, keys: 290_000, valueSize: 150}
	large := database{name: "100 MB", size: 100e6, keys: 1600, valueSize: 50_000}
	return []*workload{
		keysLoad("keys-small", small, small.timesTen("1 GB")),
		keysLoad("keys-large", large, large.timesTen("1 GB")),
		keysLoad("keys-small-100mb", small),
		keysLoad("keys-large-100mb", large),
	}
}

// keysLoad returns a load that measures du and undelete. If there is a second database, it has ten times the keys.
func keysLoad(name string, databases ...database) *workload {
	load := &workload{
		name:    name,
		summary: fmt.Sprintf(`"etcdops du" and "etcdops undelete" beside etcd's own tools, with values of about %d bytes`, databases[0].valueSize),
		run:     func(ctx context.Context, l *lab, r *result) error { return measureKeys(ctx, l, r, databases) },
		table:   keysTable, rounds: 3, keepLimits: true, extra: len(databases) == 1,
	}
	for _, db := range databases {
		load.limits = append(load.limits,
			limit{variant: db.variant(duOfFile), metric: keysTime, atMost: 0.5, of: db.variant(snapshotStatus)},
			limit{variant: db.variant(duOfCluster), metric: keysTime, atMost: 1.2, of: db.variant(plainBackup)},
			limit{variant: db.variant(duOfCluster), metric: keysHeap, atMost: 0.1, of: db.variant(getAll)},
			limit{variant: db.variant(undeleteKeys), metric: keysTime, atMost: 0.33, of: db.variant(mirrorKeys)},
		)
	}
	for _, larger := range databases[1:] {
		// The time of du has no fixed part, and its table of keys outgrows the processor's cache, so linear work takes more
		// than ten times as long. So does the download alone.
		growth := map[string]float64{duOfFile: 15, duOfCluster: 15, undeleteKeys: 10}
		for _, step := range []string{duOfFile, duOfCluster, undeleteKeys} {
			load.limits = append(load.limits,
				limit{variant: larger.variant(step), metric: keysTime, atMost: growth[step], of: databases[0].variant(step)},
				limit{variant: larger.variant(step), metric: keysHeap, atMost: 10, of: databases[0].variant(step)},
			)
		}
	}
	return load
}

// measureKeys keeps all databases running at once, so that the ratios between the sizes are from one round too.
func measureKeys(ctx context.Context, l *lab, r *result, databases []database) error {
	if _, err := l.program(ctx, ours); err != nil {
		return err
	}
	if err := l.linkTools(); err != nil {
		return err
	}
	var members []*filledMember
	for _, db := range databases {
		m, err := db.start(ctx, l, r)
		if err != nil {
			return fmt.Errorf("prepare %s: %w", db.name, err)
		}
		members = append(members, m)
	}

	// Each undelete adds history, so it has to come after all steps that read the member's file.
	if err := takeSteps(ctx, r, members, snapshotStatus, duOfFile, plainBackup, duOfCluster); err != nil {
		return err
	}
	if err := takeSteps(ctx, r, members, mirrorKeys, undeleteKeys); err != nil {
		return err
	}

	// This leaves gigabytes of garbage in the member, so it comes last, and runs only once.
	for _, m := range members {
		c, err := m.run(ctx, getAll, sampleInterval)
		if err != nil {
			return fmt.Errorf("%s: %w", m.variant(getAll), err)
		}
		addCost(r, m.variant(getAll), c)
	}
	return nil
}

// takeSteps measures each step with each member, in all rounds.
func takeSteps(ctx context.Context, r *result, members []*filledMember, steps ...string) error {
	var variants []*variant
	measure := map[*variant]func(context.Context) (cost, error){}
	for _, m := range members {
		for _, step := range steps {
			v := &variant{name: m.variant(step)}
			variants = append(variants, v)
			measure[v] = func(ctx context.Context) (cost, error) {
				return steadyCost(func(interval time.Duration) (cost, error) { return m.run(ctx, step, interval) })
			}
		}
	}
	return r.turns(ctx, variants, func(ctx context.Context, r *result, v *variant) error {
		c, err := measure[v](ctx)
		if err == nil {
			addCost(r, v.name, c)
		}
		return err
	})
}

// steadyCost calls run once, or several times if it is too short for one call to be reliable.
func steadyCost(run func(interval time.Duration) (cost, error)) (cost, error) {
	c, err := run(sampleInterval)
	if err != nil || c.time >= 100*sampleInterval {
		return c, err
	}

	times := []time.Duration{c.time}
	for range 2 {
		again, err := run(sampleInterval)
		if err != nil {
			return c, err
		}
		times = append(times, again.time)
	}
	slices.Sort(times)

	// The peak can fall between two samples. Sampling without a pause takes a core, so the time of this run doesn't count.
	c, err = run(0)
	c.time = times[len(times)/2]
	return c, err
}

// run takes a step once, and reads its memory at the given interval.
func (m *filledMember) run(ctx context.Context, step string, interval time.Duration) (cost, error) {
	endpoints := " --endpoints " + m.member.url()
	command := map[string]string{
		snapshotStatus: "built-in-etcdutl snapshot status " + m.backup,
		duOfFile:       "etcdops du --snapshot " + m.backup,
		plainBackup:    "etcdops backup " + m.backup + ".new" + endpoints,
		duOfCluster:    "etcdops du" + endpoints,
		getAll:         `built-in-etcdctl get "" --prefix -w json --command-timeout 10m` + endpoints + " >/dev/null",
		undeleteKeys:   "etcdops undelete " + lostPrefix + " --yes --snapshot " + m.backup + endpoints,
	}[step]
	runCommand := func() (cost, error) { return m.lab.costOf(ctx, interval, command) }

	switch step {
	case mirrorKeys:
		return m.loseKeys(ctx, func() (cost, error) { return m.mirror(ctx) })
	case undeleteKeys:
		return m.loseKeys(ctx, runCommand)
	default:
		return runCommand()
	}
}

func addCost(r *result, variant string, c cost) {
	r.add(variant, keysTime, milliseconds(c.time))
	if c.heapOfAll > 0 { // mirror only has a time
		r.add(variant, keysHeap, float64(c.heapOfAll)/mib)
	}
}

// keysTable has a row for each variant, because they are too many for columns.
func keysTable(r *result) string {
	var rows [][]string
	for _, f := range r.figures {
		if !slices.ContainsFunc(rows, func(row []string) bool { return row[0] == f.variant }) {
			rows = append(rows, []string{f.variant, number(r.median(f.variant, keysTime)), number(r.median(f.variant, keysHeap))})
		}
	}
	return table([]string{"", keysTime, keysHeap}, rows)
}
