package promotion

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"etcdops/commands/control"
	"etcdops/commands/lookup/local"
	"etcdops/discover/datadir"
	"etcdops/promote"
	"etcdops/promote/preflight"
	"etcdops/proxy/admin"
)

// TestDemoteActions checks what "proxy demote" asks the agent to do. Without Yes, nobody confirms.
func TestDemoteActions(t *testing.T) {
	const proxy, learner, member, leaving = promote.PhaseProxy, promote.PhaseLearner, promote.PhaseMember, promote.PhaseLeaving
	for name, test := range map[string]struct {
		before, after promote.Phase
		opts          Options
		want          string
	}{
		"demote":               {member, proxy, Options{Yes: true}, "preview start"},
		"not confirmed":        {member, proxy, Options{}, "preview"},
		"dry run":              {member, proxy, Options{Yes: true, DryRun: true, Discard: true}, "preview"},
		"nothing to continue":  {member, proxy, Options{Continue: true}, ""},
		"nothing to abort":     {member, proxy, Options{Abort: true}, ""},
		"continue":             {leaving, proxy, Options{Continue: true}, "continue"},
		"dry run of continue":  {leaving, proxy, Options{Continue: true, DryRun: true}, ""},
		"dry run of abort":     {leaving, member, Options{Abort: true, DryRun: true}, ""},
		"abort of a promotion": {learner, proxy, Options{Abort: true}, ""},

		"discard":                       {member, proxy, Options{Yes: true, Discard: true}, "preview start discard"},
		"discard, but undone":           {member, member, Options{Yes: true, Discard: true}, "preview start"},
		"discard, but interrupted":      {member, leaving, Options{Yes: true, Discard: true}, "preview start"},
		"discard, with a late abort":    {promote.PhaseLeft, proxy, Options{Abort: true, Discard: true}, "abort"},
		"a proxy":                       {proxy, proxy, Options{Yes: true}, ""},
		"a proxy discards":              {proxy, proxy, Options{Yes: true, Discard: true}, "discard"},
		"a proxy discards, unconfirmed": {proxy, proxy, Options{Discard: true}, ""},
		"a proxy discards, dry run":     {proxy, proxy, Options{Yes: true, Discard: true, DryRun: true}, ""},
		"a proxy discards, with abort":  {proxy, proxy, Options{Abort: true, Discard: true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := &fakeAgent{phase: test.before, next: test.after}
			test.opts.Request.Demote = true

			err := a.connect(t, &test.opts).demote(t.Context(), a.state())

			if got := a.actions(); got != test.want {
				t.Errorf("got %q, want %q; the error is %v", got, test.want, err)
			}
		})
	}
}

// TestPromoteActions checks that "proxy promote" only continues or undoes the promotion that the operator means.
func TestPromoteActions(t *testing.T) {
	for name, test := range map[string]struct {
		phase promote.Phase
		opts  Options
		want  string
	}{
		"abort":                   {promote.PhaseLearner, Options{Abort: true, Request: promote.Request{Name: "m4"}}, "abort"},
		"abort of another member": {promote.PhaseLearner, Options{Abort: true, Request: promote.Request{Name: "m5"}}, ""},
		"abort of a demotion":     {promote.PhaseLeaving, Options{Abort: true}, ""},
		"abort of a member":       {promote.PhaseFinishing, Options{Abort: true}, ""},
		"during a demotion":       {promote.PhaseLeaving, Options{Yes: true}, ""},
		"the same --replace":      {promote.PhaseLearner, Options{Yes: true, Request: promote.Request{Replace: "m1"}}, "continue"},
		"another --replace":       {promote.PhaseLearner, Options{Yes: true, Request: promote.Request{Replace: "m2"}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := &fakeAgent{phase: test.phase, next: promote.PhaseProxy}

			err := a.connect(t, &test.opts).promote(t.Context(), a.state())

			if got := a.actions(); got != test.want {
				t.Errorf("got %q, want %q; the error is %v", got, test.want, err)
			}
		})
	}
}

// The time of a change includes the agent's checks after the confirmation, but not the time before it.
func TestTimeSinceConfirmation(t *testing.T) {
	a := &fakeAgent{phase: promote.PhaseProxy, next: promote.PhaseMember, delay: 50 * time.Millisecond}
	cmd := a.connect(t, &Options{})
	cmd.env.Stdin, cmd.env.StdinTTY = strings.NewReader("y\n"), true
	cmd.confirmed = time.Now().Add(-time.Hour)

	began := time.Now()
	state, err := cmd.begin(t.Context(), control.Start)
	if err != nil {
		t.Fatal(err)
	}
	if limit := time.Since(began); state.Took < a.delay || state.Took > limit {
		t.Errorf("the time is %v, want %v to %v", state.Took, a.delay, limit)
	}
}

// --stage env removes no member, so it refuses --replace.
func TestStageRefusesReplace(t *testing.T) {
	opts := &Options{StallTimeout: time.Minute, Request: promote.Request{Name: "m4", AddOnly: true, Replace: "m1"}}
	if opts.check() == nil {
		t.Error("the options were accepted")
	}
}

// fakeAgent records the actions that a command sends. Its plan is that m4 replaces m1.
type fakeAgent struct {
	next  promote.Phase // the phase after any action except a preview
	delay time.Duration // the time for each action

	mu    sync.Mutex
	phase promote.Phase
	asked []string
}

// connect starts the agent, and returns a command that talks to it.
func (a *fakeAgent) connect(t *testing.T, opts *Options) *command {
	t.Helper()
	mux := http.NewServeMux()
	control.ReportRoute.Handle(mux, func(context.Context, struct{}) (admin.Report, error) {
		return admin.Report{Status: admin.Status{Version: "2.0.0"}}, nil
	})
	control.StateRoute.Handle(mux, func(context.Context, struct{}) (control.State, error) { return *a.state(), nil })
	for _, action := range []control.Action{control.Preview, control.Start, control.Continue, control.Abort, control.Discard} {
		control.ChangeRoute(action).Handle(mux, func(context.Context, control.ChangeRequest) (control.ChangeAnswer, error) {
			return a.change(action), nil
		})
	}

	registration := &control.Registration{Control: filepath.Join(t.TempDir(), "control.sock"), ListenClientURLs: []string{}}
	listener, err := datadir.ListenSocket(t.Context(), registration.Control, datadir.Access{})
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: mux}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })

	env, _, _ := testEnv()
	return &command{
		Change: control.ChangeOf(opts.Request.Demote), env: env, opts: opts, hasLogin: true,
		proxy: &local.Agent{Registration: registration}, client: registration.Client(),
	}
}

func (a *fakeAgent) change(action control.Action) control.ChangeAnswer {
	time.Sleep(a.delay)
	plan := a.state().Plan
	a.mu.Lock()
	defer a.mu.Unlock()

	a.asked = append(a.asked, string(action))
	if action == control.Preview {
		return control.ChangeAnswer{Preview: &preflight.Preview{Plan: plan, Members: 3}}
	}
	a.phase = a.next
	return control.ChangeAnswer{Preview: new(preflight.Preview)}
}

func (a *fakeAgent) state() *control.State {
	a.mu.Lock()
	defer a.mu.Unlock()
	return &control.State{State: promote.State{Phase: a.phase, Plan: &promote.Plan{Request: promote.Request{Name: "m4", Replace: "m1"}}}}
}

func (a *fakeAgent) actions() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(a.asked, " ")
}
