//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
)

type result struct {
	*workload
	round   int // the current round
	mu      sync.Mutex
	figures []figure
	notes   []string
}

type figure struct {
	round           int
	variant, metric string // the metric's name contains its unit
	value           float64
}

func (r *result) add(variant, metric string, value float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.figures = append(r.figures, figure{r.round, variant, metric, value})
}

// turns measures all variants in each round, one right after another. The speed of a machine changes
// within seconds, so only ratios within a round are reliable. The callback adds the figures of one
// variant, and closes everything when its context is cancelled.
func (r *result) turns(ctx context.Context, variants []*variant, measure func(ctx context.Context, r *result, v *variant) error) error {
	for r.round = range r.rounds {
		for _, v := range variants {
			one, end := context.WithCancel(ctx)
			err := measure(one, r, v)
			end()
			if err != nil && (v.proxy == nil || v.name == ours || v.name == listened || v.name == overTLS || ctx.Err() != nil) {
				return fmt.Errorf("%s: %w", v.name, err)
			}
			if err != nil {
				r.notes = append(r.notes, fmt.Sprintf("%s failed in round %d and has no figures for this round: %v.", v.name, r.round+1, err))
			}
		}
	}
	return nil
}

func (r *result) values(variant, metric string) map[int]float64 {
	values := map[int]float64{}
	for _, f := range r.figures {
		if f.variant == variant && f.metric == metric {
			values[f.round] = f.value
		}
	}
	return values
}

func (r *result) median(variant, metric string) float64 {
	return median(slices.Collect(maps.Values(r.values(variant, metric))))
}

// ratio returns the median of the ratios between two variants in all rounds.
func (r *result) ratio(variant, other, metric string) float64 {
	var ratios []float64
	others := r.values(other, metric)
	for round, value := range r.values(variant, metric) {
		if others[round] > 0 {
			ratios = append(ratios, value/others[round])
		}
	}
	return median(ratios)
}

// median returns NaN if there are no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// String returns the result as markdown that is also readable on a terminal.
func (r *result) String() string {
	header := []string{""} // followed by the variants
	var rows [][]string
	for _, f := range r.figures {
		if !slices.Contains(header, f.variant) {
			header = append(header, f.variant)
		}
		if !slices.ContainsFunc(rows, func(row []string) bool { return row[0] == f.metric }) {
			rows = append(rows, []string{f.metric})
		}
	}
	for i, row := range rows {
		for _, variant := range header[1:] {
			cell := number(r.median(variant, row[0]))
			if ratio := r.ratio(variant, header[1], row[0]); variant != header[1] && !math.IsNaN(ratio) {
				cell += fmt.Sprintf(" (%.2f)", ratio)
			}
			rows[i] = append(rows[i], cell)
		}
	}
	figures := table(header, rows)
	if r.table != nil {
		figures = r.table(r)
	}
	text := fmt.Sprintf("## %s\n\n%s. Rounds: %d.\n\n%s", r.name, r.summary, r.round+1, figures)
	var limits [][]string
	for _, l := range r.limits {
		limits = append(limits, l.check(r))
	}
	if limits != nil {
		text += "\n" + table([]string{"limit", "measured", ""}, limits)
	}
	if r.keepRivals && slices.Contains(header, before) {
		var ratios [][]string
		for _, other := range []string{"gateway", "haproxy", before} {
			ratios = append(ratios, []string{other, number(r.ratio(before, other, proxyCPU)), number(r.ratio(ours, other, proxyCPU))})
		}
		text += "\n" + table([]string{"proxy CPU ÷ that of", before, ours}, ratios)
	}
	for _, note := range r.notes {
		text += "\n" + note + "\n"
	}
	return text
}

// number formats a value as a whole number, or with at least three digits.
func number(value float64) string {
	switch size := math.Abs(value); {
	case math.IsNaN(value):
		return "–"
	case size >= 100 || value == math.Trunc(value):
		return fmt.Sprintf("%.0f", value)
	case size >= 10:
		return fmt.Sprintf("%.1f", value)
	default:
		return fmt.Sprintf("%.3f", value)
	}
}

func table(header []string, rows [][]string) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 1, ' ', 0)
	fmt.Fprintf(w, "| %s\t|\n%s|\n", strings.Join(header, "\t| "), strings.Repeat("| ---\t", len(header)))
	for _, row := range rows {
		fmt.Fprintf(w, "| %s\t|\n", strings.Join(row, "\t| "))
	}
	_ = w.Flush() // a strings.Builder never fails
	return text.String()
}
