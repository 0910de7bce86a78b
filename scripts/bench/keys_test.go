//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDatabaseIsUnsortedAndHasHistory(t *testing.T) {
	for _, keys := range []int{1600, 29_000} {
		db := database{keys: keys, valueSize: 150}
		var written []string
		var deletions int
		exists := map[string]bool{}
		for txn := range db.transactions {
			for _, op := range txn.Success {
				if put := op.GetRequestPut(); put != nil {
					written = append(written, string(put.Key))
					exists[string(put.Key)] = true
				} else {
					delete(exists, string(op.GetRequestDeleteRange().Key))
					deletions++
				}
			}
		}

		var lost int
		for key := range exists {
			if strings.HasPrefix(key, lostPrefix) {
				lost++
			}
		}
		if lost != lostKeys {
			t.Errorf("%d keys: %d are under %s; want %d", keys, lost, lostPrefix, lostKeys)
		}
		if history := 1 - float64(len(exists))/float64(len(written)); deletions == 0 || history < 0.19 || history > 0.22 {
			t.Errorf("%d keys: got %d deletions, and %.2f of the values are history; want some, and a fifth", keys, deletions, history)
		}
		if slices.IsSorted(written[:10]) {
			t.Errorf("%d keys: the first are sorted: %q", keys, written[:10])
		}
	}
}

func TestSteadyCost(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		name  string
		times []time.Duration // of the runs
		want  cost
	}{
		{"a long run counts as it is", []time.Duration{2000 * ms}, cost{time: 2000 * ms, heapOfAll: 1}},
		{"a short run has the median time, and the heap of an extra run", []time.Duration{50 * ms, 30 * ms, 40 * ms, 90 * ms}, cost{time: 40 * ms, heapOfAll: 2}},
	} {
		var runs int
		got, err := steadyCost(func(interval time.Duration) (cost, error) {
			c := cost{time: test.times[runs], heapOfAll: 1}
			if interval == 0 {
				c.heapOfAll = 2
			}
			runs++
			return c, nil
		})
		if err != nil || got != test.want {
			t.Errorf("%s: got %+v, %v; want %+v", test.name, got, err, test.want)
		}
	}
}
