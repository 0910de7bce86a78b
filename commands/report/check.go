package report

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/diagnosis"
	"etcdops/commands/lookup/ask"
	"etcdops/commands/lookup/local"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// This file has the errors of --check, --may-stop and --measure. Errors wrapped by console.Permanent end a --wait.

const troubleHint prose.Text = "see `etcdops help trouble`"

// LoginFailure returns an error if a member has refused the user.
func (r *Members) LoginFailure() error {
	for _, m := range r.Rows() {
		if r.user != "" && m.NeedsUser {
			err := console.Fail(console.ExitFailed, fmt.Errorf("member %s, for user %s: %s", m.Name, r.user, m.Reason), r.login.Hint())
			return console.Permanent(console.WithReason(console.ReasonLoginFailed, err))
		}
	}
	return nil
}

// Check returns an error unless the verdict is good. Call it after printing the page.
func (r *Members) Check() error {
	switch r.diagnosis.Check() {
	case diagnosis.Passed:
		return nil
	case diagnosis.Limited:
		return console.Permanent(console.FailHintOnly(console.ExitFailed, errors.New(r.Health.String()), local.AsRoot))
	case diagnosis.Unconfirmed:
		return console.WithReason(console.ReasonCheckFailed, r.unconfirmedFailure("all members are healthy"))
	default: // the members' reasons follow
	}

	reasonOf := func(m *health.Row) prose.Text {
		switch {
		case r.isExplained(m):
			return ""
		case m.Status != member.Healthy:
			return cmp.Or(prose.Of(m.Reason), m.Why)
		case m.PeerLink == health.LinkDown:
			return m.PeerLinkReason
		}
		return ""
	}
	var reasons []prose.Text
	for _, same := range r.Rows().GroupBy(func(m *health.Row) string { return reasonOf(m).String() }) {
		reasons = append(reasons, prose.F(" %s: %s", same.Names("and"), reasonOf(&same[0])))
	}
	return checkFailure(&prose.Error{Text: prose.F("%s%s", r.Health, prose.Join(reasons, ";"))}, r.Advice, troubleHint)
}

// Check returns an error unless the proxy is ready, clients can connect, writes work, and a member's own etcd answers.
// Call it after printing the page.
func (r *Status) Check() error {
	switch r.diagnosis.Check() {
	case diagnosis.LockedOut:
		return checkFailure(fmt.Errorf("clients can't connect: %s", r.lockoutCause()), r.Advice, "")
	case diagnosis.NotReady:
		return checkFailure(&prose.Error{Text: "not ready: " + r.whyNotReady()}, r.Advice, cmp.Or(r.Promotion, prose.F("see each step with: `etcdops proxy discover%s`", r.dataDirFlag)))
	case diagnosis.WritesFail:
		return checkFailure(errors.New(r.Health.String()), r.Advice, troubleHint)
	case diagnosis.OwnSilent:
		return checkFailure(fmt.Errorf("the etcd of %s on this machine doesn't answer", r.member), r.Advice, "if it has just been started, ask again with --wait 1m")
	default:
		return nil
	}
}

// CheckWarnings returns the error of --fail-on-warning, or nil. Call it if Check has passed.
func (r *Members) CheckWarnings() error { return r.warningFailure(r.Advice) }

// CheckWarnings is like Members.CheckWarnings. A fault that leaves writes working, such as a member that is down, is a
// warning for this machine's clients.
func (r *Status) CheckWarnings() error {
	return cmp.Or(r.cluster.Check(), r.cluster.warningFailure(r.Advice))
}

// warningFailure returns an error for the most urgent warning on a page with this advice, or if auth may hide one. A
// note is no warning.
func (r *Members) warningFailure(advice []console.Advice) error {
	var cause prose.Text
	switch failing := r.Health.With(health.CallsFail); {
	case len(r.Rows().Where(func(m *health.Row) bool { return m.NeedsUser && m.DBSize == health.DBSizeUnknown })) > 0:
		return console.Permanent(checkFailure(errors.New("can't tell whether a database is nearly full: its size needs a login"), nil,
			"use `etcdops members --check --fail-on-warning --user NAME`, or for a script export ETCDCTL_USER=NAME:PASSWORD"))
	case len(failing) > 0: // it may have no advice
		cause = prose.F("%s: %s", failing[0].Name, describeFailing(failing[0].Failing[0]))
	case len(advice) > 0: // the verdict doesn't name the warnings about the member list and this machine's files
		cause = cmp.Or(prose.Of(r.Health.Warning), inOneLine(advice[len(advice)-1].Step))
	default:
		return nil
	}
	err := &prose.Error{Text: "a warning fails the check: " + cause}
	return console.WithReason(console.ReasonCheckFailed, console.Fail(console.ExitFailed, err, "the output says what to do; see also `etcdops help trouble`"))
}

// whyNotReady returns the agent's reasons. If others answer instead of the members, all of them have that one cause, and
// include the steps.
func (r *Status) whyNotReady() prose.Text {
	switch e := r.Health.Evidence(); {
	case r.hasOnlyClustersFault() && e.OnlyRemoved != nil:
		return prose.OfError(e.OnlyRemoved)
	case r.hasOnlyClustersFault() && e.WrongCluster != nil:
		return "wrong cluster: " + prose.OfError(e.WrongCluster)
	}
	return prose.Join(r.Status.NotReady, "; ")
}

// checkFailure is the error of a check. Its hint is the first step, for logs that only have errors.
func checkFailure(err error, list []console.Advice, otherHint prose.Text) error {
	first := console.Urgent(list)
	if first == nil {
		return console.WithReason(console.ReasonCheckFailed, console.FailHintOnly(console.ExitFailed, err, otherHint))
	}
	hint := inOneLine(first.Step)
	switch {
	case len(first.IfLost) == 0: // the step has no alternative
	case len(first.Commands) > 0 && first.IfLost[0].Code == string(health.AcceptCluster):
		hint += "; or: " + inOneLine(first.IfLost[0])
	case len(first.Commands) > 0: // the step's commands suffice
	case len(first.IfLost) > 1 && first.IfLost[0].Code == string(health.Recover):
		hint += " If that isn't possible, see `etcdops help no-quorum`"
	case len(first.IfLost) == 1: // more would be too long for a line
		hint += " " + inOneLine(first.IfLost[0])
	}
	return console.WithReason(console.ReasonCheckFailed, console.FailSilent(console.ExitFailed, err, hint))
}

func inOneLine(step console.Step) prose.Text {
	var commands []prose.Text
	for _, command := range step.Shown() {
		commands = append(commands, prose.F("`%s`", command))
	}
	if len(commands) == 0 {
		return step.Text
	}
	return step.Text + " " + prose.Join(commands, "; ")
}

// PrintMayStop prints whether the member with this name or ID may stop. Unless it may, it returns an error.
func (r *Members) PrintMayStop(c *console.Console, name, format string) error {
	m, err := r.toStop(name)
	if err != nil {
		return err
	}
	stop := r.Health.MayRestart(m)
	r.Stop = &stop
	step, needsOperator := r.adviser.beforeStop(m, stop)
	if needsOperator {
		r.Advice = []console.Advice{{Step: step, Number: 1}}
	}
	switch err := c.Print(format, r, r.stopPage(c)); {
	case err != nil || stop.MayStop:
		return err
	case needsOperator: // waiting would change nothing
		return console.Permanent(checkFailure(errors.New(stop.Reason), r.Advice, ""))
	case stop.Code == health.TooFewVoters && r.join != "":
		return console.Permanent(checkFailure(errors.New(stop.Reason), r.Advice, "first grow the cluster to 3 members: add each new node "+r.join))
	case stop.Code == health.TooFewVoters:
		return console.Permanent(checkFailure(errors.New(stop.Reason), r.Advice, "first grow the cluster to 3 members: run `etcdops proxy promote` on machines with a proxy; to shrink it from 2 to 1, remove or demote the member while it runs"))
	case stop.Code == health.Unlinked:
		return checkFailure(errors.New(stop.Reason), r.Advice, prose.F("fix that first; see: `%s`", r.adviser.wait("1s")))
	}
	return checkFailure(errors.New(stop.Reason), r.Advice, "ask again with --wait 5m")
}

// toStop returns the member with this name or ID, or why the evidence can't tell whether it may stop.
func (r *Members) toStop(name string) (none health.Row, _ error) {
	named := r.Rows().Where(func(m *health.Row) bool {
		return m.Name == name || fmt.Sprintf("%016s", name) == m.ID.String()
	})
	evidence := r.diagnosis.CheckEvidence(named)
	switch err := r.LoginFailure(); {
	case err != nil:
		return none, err
	case evidence == diagnosis.Limited:
		return none, console.Permanent(console.Fail(console.ExitFailed, errors.New("can't tell whether a member may stop. "+r.Health.Limit), local.AsRoot))
	case evidence == diagnosis.Unconfirmed:
		return none, r.unconfirmedFailure("a member may stop")
	case len(named) == 0:
		var words []string
		for _, m := range r.Rows() {
			words = append(words, r.Rows().Argument(&m))
		}
		return none, console.UsageError(prose.F("use %s", english.WordSeries(words, "or")), "--may-stop: the cluster has no member %q", name)
	case len(named) > 1:
		return none, console.UsageError("use the ID that -o wide shows", "--may-stop: %d members have the name %q", len(named), name)
	}
	return named[0], nil
}

// unconfirmedFailure is the error for a claim that needs the member list, if no member has returned it.
func (r *Members) unconfirmedFailure(claim string) error {
	err := fmt.Errorf("can't tell whether %s: the member list needs a login", claim)
	if r.user != "" || r.diagnosis.MissedList { // the list returns with the quorum
		return console.Fail(console.ExitFailed, err, "a login needs a quorum: ask again with --wait 5m, or ask a member with --endpoints")
	}
	err = console.Fail(console.ExitFailed, err, "add --user NAME, or for a script export ETCDCTL_USER=NAME:PASSWORD")
	if r.ListUnconfirmed { // otherwise, a peer URL may answer again
		return console.Permanent(err)
	}
	return err
}

// MeasureFailure returns an error if no member could be measured.
func MeasureFailure(m *ask.Measurement) error {
	var reasons []string
	for _, row := range m.Members {
		if row.Measured {
			return nil
		}
		reasons = append(reasons, row.Name+": "+row.Reason)
	}
	return console.Fail(console.ExitFailed, errors.New("no member could be measured: "+strings.Join(reasons, "; ")),
		cmp.Or(m.Hint, "see the members' state: run this command without --measure"))
}
