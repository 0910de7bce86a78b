package state

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestDesignHasTheStates compares the table in docs/design.md with the ranks and the transitions.
func TestDesignHasTheStates(t *testing.T) {
	page, err := os.ReadFile("../../../docs/design.md")
	if err != nil {
		t.Fatal(err)
	}
	before := map[State][]string{}
	for _, transition := range transitions {
		for _, from := range transition.from {
			if from != transition.to {
				before[transition.to] = append(before[transition.to], states[from].name)
			}
		}
	}
	for s := range State(len(states)) {
		slices.Sort(before[s])
		from := cmp.Or(strings.Join(slices.Compact(before[s]), ", "), "–")
		row := fmt.Sprintf("[|] `%s` [|] %d [|] .* [|] %s [|]\n", states[s].name, states[s].rank, from)
		if !regexp.MustCompile(row).Match(page) {
			t.Errorf("no row matches %s", row)
		}
	}
}
