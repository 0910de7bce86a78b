//go:build linux

package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
)

// limit is a bound for one of a variant's metrics.
type limit struct {
	metric          string
	variant         string  // empty: etcdops
	atLeast, atMost float64 // only one is set
	of              string  // if set, atLeast and atMost are multiples of this variant's figure
	plus            float64 // added to the limit
	or              float64 // the lowest possible value of the limit
	optional        bool    // a run may have no figure for the metric
}

// Results of limit.check.
const (
	kept    = "kept"
	missed  = "**missed**"
	unknown = "not known"
)

// check returns a row for the table of limits: the limit, the measured value, and the result.
func (l limit) check(r *result) []string {
	sign, bound := "≤", l.atMost
	if l.atLeast > 0 {
		sign, bound = "≥", l.atLeast
	}
	variant, text := cmp.Or(l.variant, ours), fmt.Sprintf("%s %s %v", l.metric, sign, bound)
	if l.variant != "" {
		text = l.variant + ": " + text
	}
	if l.of != "" {
		text += " × " + l.of
	}
	if l.plus > 0 {
		text += fmt.Sprintf(" + %v", l.plus)
	}
	if l.or > 0 {
		text += fmt.Sprintf(", or %v", l.or)
	}
	value := r.median(variant, l.metric)
	measured := number(value)
	switch {
	case l.of != "" && l.plus == 0 && l.or == 0:
		value = math.Round(r.ratio(variant, l.of, l.metric)*100) / 100 // the same precision as in the table
		measured = fmt.Sprintf("%.2f", value)
	case l.of != "":
		bound = max(bound*r.median(l.of, l.metric)+l.plus, l.or)
		measured += " of " + number(bound)
	case bound == 0: // a limit of 0 applies to every round, not to the median
		value = slices.Max(append(slices.Collect(maps.Values(r.values(variant, l.metric))), value))
		measured = number(value)
	}
	verdict := missed
	if l.of != "" && len(r.values(l.of, l.metric)) == 0 || l.optional && math.IsNaN(value) {
		verdict = unknown
	} else if l.atLeast > 0 && value >= bound || l.atLeast == 0 && value <= bound {
		verdict = kept
	}
	return []string{text, measured, verdict}
}

func (r *result) missesLimit() bool {
	return slices.ContainsFunc(r.limits, func(l limit) bool { return l.check(r)[2] == missed })
}
