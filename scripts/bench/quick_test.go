//go:build linux

package main

import "testing"

func TestChange(t *testing.T) {
	for _, test := range []struct {
		ratios        []float64
		want, verdict string
	}{
		{[]float64{1, 1, 1, 1, 1}, "+0.0 ± 0.0 %", kept},
		{[]float64{0.88, 0.89, 0.90, 0.91, 0.92}, "-10.0 ± 2.0 %", kept},
		{[]float64{1.00, 1.01, 1.02, 1.03, 1.04}, "+2.0 ± 2.0 %", unknown},
		{[]float64{1.02, 1.03, 1.04, 1.05, 1.06}, "+4.0 ± 2.0 %", unknown},
		{[]float64{1.04, 1.05, 1.06, 1.07, 1.08}, "+6.0 ± 2.0 %", missed},
	} {
		var r result
		for r.round = range test.ratios {
			old := float64(10 + 5*r.round) // the machine gets slower
			r.add(before, proxyCPU, old)
			r.add(ours, proxyCPU, old*test.ratios[r.round])
		}
		if got := r.change(proxyCPU); got.String() != test.want || got.verdict(quickLimit) != test.verdict {
			t.Errorf("%v: got %v, %s; want %s, %s", test.ratios, got, got.verdict(quickLimit), test.want, test.verdict)
		}
	}
}
