package promotion

import (
	"context"
	"slices"
	"strconv"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/health"
	"etcdops/discover/member"
)

// SetReplace stores the values of --replace. It returns an error if they can't all stand for one member.
func (o *Options) SetReplace(values []string) error {
	o.replaced = slices.Compact(slices.Sorted(slices.Values(values)))
	if len(o.replaced) > 2 || (len(o.replaced) == 2 && !slices.ContainsFunc(o.replaced, mayBeID)) {
		return severalReplaced()
	}
	if len(values) > 0 {
		o.Request.Replace = values[0]
	}
	return nil
}

func mayBeID(text string) bool { return idOf(text) != 0 }

// idOf parses a member's ID, with or without leading zeros. It returns 0 if the text isn't an ID.
func idOf(text string) member.MemberID {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0
	}
	return member.MemberID(id)
}

func severalReplaced() error {
	return console.UsageError("one promotion replaces one member; `etcdops proxy members` prints the commands that remove the others",
		"--replace names more than one member")
}

// checkReplaced returns an error if --replace has two values, unless they are the name and the ID of one member.
func (cmd *command) checkReplaced(ctx context.Context, state *control.State) error {
	if len(cmd.opts.replaced) < 2 {
		return nil
	}

	isBoth := func(name string, id member.MemberID) bool {
		a, b := cmd.opts.replaced[0], cmd.opts.replaced[1]
		if id == 0 {
			return false
		}
		return (a == name && idOf(b) == id) || (b == name && idOf(a) == id)
	}
	// The plan comes first, because the old member may have been removed from the member list.
	if plan := state.Plan; plan != nil && plan.Old != nil && isBoth(plan.Old.Name, plan.Old.ID) {
		cmd.opts.Request.Replace = plan.Replace
		return nil
	}

	if err := cmd.logIn(ctx); err != nil {
		return err
	}
	answer, err := cmd.client.Members(ctx, cmd.login, health.DepthStatus)
	if err != nil {
		return cmd.proxy.Failure(ctx, err)
	}
	for _, m := range answer.Members {
		if isBoth(m.Name, m.ID) {
			cmd.opts.Request.Replace = m.ID.String() // another member may have the same name
			return nil
		}
	}
	return severalReplaced()
}
