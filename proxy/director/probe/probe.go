// Package probe asks members questions, and decides nothing. Create a [Target] for a client URL, and call [Target.Run]
// with each state.Probe. All that it finds out goes to a [Reporter] as events. [Target.Connect] opens the connections
// for clients' calls.
package probe

import (
	"context"
	"errors"

	"etcdops/proxy/director/state"
)

// Reporter receives the events.
type Reporter interface{ Report(state.Event) }

// Run performs a probe, and reports its state.Result. If the probe opens a link, Run then reports what happens on
// that link, and returns when ctx is done.
func (t *Target) Run(ctx context.Context, p state.Probe) {
	r := state.Result{Probe: p.ID}

	asking, cancel := withTimeout(ctx, p.Timeout)
	var opened *link
	switch p.Question {
	case state.Check:
		opened, r.Err = t.check(ctx, asking, p, &r)
	case state.AwaitClose:
		r.Took, r.Err = t.awaitClose(ctx, asking)
	case state.Handshake:
		r.Err = t.handshake(asking)
	default:
		r.Err = t.ask(asking, p, &r)
	}
	cancel()

	if p.IsComparison {
		yield()
	}
	if c := t.link(p.Link); c != nil {
		r.LinkHeard = c.socket.heardAt()
	}
	r.OpenedLink = opened != nil
	t.Events.Report(r)

	if opened != nil {
		opened.monitor(ctx)
	}
}

var errLinkClosed = errors.New("the connection for probes was closed")

// ask asks one question over gRPC.
func (t *Target) ask(ctx context.Context, p state.Probe, r *state.Result) (err error) {
	c, isNew := t.link(p.Link), p.NewConn || p.Link == 0
	switch {
	case isNew:
		if c, r.Member, err = t.open(ctx, t.Address); err != nil {
			return err
		}
		defer c.close()
	case c == nil:
		return errLinkClosed
	}

	switch p.Question {
	case state.Ping:
		if !isNew {
			r.Member, err = c.pingLink(ctx, p)
		}
	case state.Read:
		r.Took, err = c.read(ctx)
	case state.AwaitLeader:
		err = c.awaitLeader(ctx, p, r)
		r.IsLogged = c.logsReads.Load()
	case state.WhoLeads:
		r.Leader, r.Term = c.whoLeads(ctx)
	case state.Renew:
		err = c.renew(ctx)
	case state.LookUpUser:
		r.HasRole, err = c.hasRole(ctx, t.certName())
	}
	return err
}

// check returns the new link, if it has opened one. The link lasts until ctx is done.
func (t *Target) check(ctx, asking context.Context, p state.Probe, r *state.Result) (opened *link, err error) {
	c, isNew, err := t.reach(asking, p, r)
	if err != nil {
		return nil, t.addURLHint(err)
	}
	r.Took, err = c.read(asking)
	if !isNew {
		return nil, err
	}
	if err == nil {
		opened, err = c.openLink(ctx, asking, p.ID)
	}
	if err != nil {
		c.close()
	}
	return opened, err
}

// reach returns a connection on which a member of the cluster has just answered a ping: the link or, if that fails, a
// new connection, which the caller must close.
func (t *Target) reach(ctx context.Context, p state.Probe, r *state.Result) (c *conn, isNew bool, err error) {
	if c = t.link(p.Link); c != nil {
		r.Member, err = c.pingLink(ctx, p)
	}
	isNew = c == nil || (err != nil && ctx.Err() == nil)
	if isNew {
		c, r.Member, err = t.open(ctx, t.Address)
	}
	r.Reached = err == nil
	return c, isNew, err
}
