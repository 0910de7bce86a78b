package console

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"etcdops/discover/prose"
)

// Advice says what to do about one problem. In a list, the warnings come first and the most urgent step last, as
// scripts expect. A screen has the steps in the order of their numbers.
type Advice struct {
	Step
	Number  int  `json:"step,omitempty"`    // its place in the plan, from 1; 0 for a warning
	Warning bool `json:"warning,omitempty"` // nothing fails because of it yet
	// IfLost is what to do instead if members can't be brought back. Its commands can't be undone, so they
	// aren't among Commands.
	IfLost []Step `json:"if_lost,omitempty"`
}

// Step is one thing to do, for people and for programs.
type Step struct {
	Code      string     `json:"code,omitempty"`       // a health.Action
	Members   []string   `json:"members,omitempty"`    // the names of the members that the step concerns
	MemberIDs []string   `json:"member_ids,omitempty"` // their IDs, in the same order
	Text      prose.Text `json:"text"`
	Commands  []string   `json:"commands"` // the command lines for a shell: see Quote
	Typed     []string   `json:"-"`        // what a person sees instead of Commands: the same without --yes; usually nil
}

// Shown returns the commands for a screen.
func (s *Step) Shown() []string {
	if s.Typed != nil {
		return s.Typed
	}
	return s.Commands
}

// Advise adds to Advice.
func (p *Page) Advise(text prose.Text, commands ...string) {
	p.Advice = append(p.Advice, Advice{Step: Step{Text: text, Commands: commands}})
}

// Urgent returns the last advice that isn't a warning, or nil.
func Urgent(list []Advice) *Advice {
	for i, a := range slices.Backward(list) {
		if !a.Warning {
			return &list[i]
		}
	}
	return nil
}

// writeAdvice writes the warnings and the steps. If there are several steps, it shows their numbers.
func writeAdvice(w io.Writer, list []Advice, width int) {
	list = slices.SortedStableFunc(slices.Values(list), func(a, b Advice) int { return cmp.Compare(a.Number, b.Number) })
	for _, a := range list {
		if a.Number > 0 && list[len(list)-1].Number > 1 {
			a.Text = prose.F("%d. %s", a.Number, a.Text)
		}
		for _, step := range append([]Step{a.Step}, a.IfLost...) {
			fmt.Fprintln(w, Wrap(Escape(step.Text), width))
			for _, command := range step.Shown() {
				fmt.Fprintln(w, CommandLine(command, width))
			}
		}
	}
}
