package promote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
	"etcdops/promote/cluster"
	"etcdops/promote/etcd"
)

const (
	// reachTimeout is how long it may take until the new member can be reached. It usually takes under a second.
	reachTimeout = time.Minute
	// connectTimeout is the time limit for a connection to one of this machine's own URLs.
	connectTimeout = 5 * time.Second
)

// awaitReached waits until the new member can be reached at the URLs that it advertises. If it can't, the
// error is a *cluster.LearnerError that names the likely cause.
func (p *Promoter) awaitReached(ctx context.Context, l *cluster.Learner) error {
	plan, timeout := &p.journal.Plan, min(p.stall, reachTimeout)
	if isVoter, err := p.cluster.IsVoter(ctx, l.ID); isVoter || errors.As(err, new(*cluster.LearnerError)) {
		return err
	}
	if err := p.cluster.CheckUser(ctx); err != nil { // after a restart, the password is missing
		return err
	}

	err := p.cluster.AwaitReached(ctx, l, plan.ListenPeerURLs, timeout)
	if unreached, ok := errors.AsType[*cluster.UnreachedError](err); ok {
		return p.explainUnreached(ctx, l, unreached)
	} else if err != nil {
		return err
	}

	for _, raw := range p.unconfirmedURLs(ctx) {
		if ip := LoopbackName(ctx, raw); ip != "" { // a connection would prove nothing
			if len(plan.PeerURLs) > 1 || Host(raw) != Host(plan.PeerURLs[0]) { // otherwise the members have used the name
				p.Sayf("not confirmed: %s leads to %s on this machine; try it from another one", raw, ip)
			}
			continue
		}

		var last error
		err := p.cluster.Wait(ctx, l, timeout, "a connection to "+raw, "the new member can't be reached at "+raw, func(ctx context.Context) error {
			last = Connect(ctx, raw)
			if isOutOfReach(last) {
				p.Sayf("not confirmed: %s doesn't answer from this machine; try it from another one", raw)
				return nil
			}
			return remote.Explain(nil, last)
		})
		if failed, ok := errors.AsType[*cluster.LearnerError](err); ok {
			failed.Hint = addressHint(raw, last) + againHint
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unconfirmedURLs returns the advertised URLs that only this machine can try: members use no client URL, and
// only one of the peer URLs.
func (p *Promoter) unconfirmedURLs(ctx context.Context) []string {
	plan := &p.journal.Plan
	urls := slices.Concat(plan.PeerURLs, plan.AdvertiseClientURLs)
	others := slices.DeleteFunc(slices.Clone(p.Follower.Last().Members), func(m member.Member) bool { return m.ID == p.journal.MemberID })
	// A machine behind a NAT may be unable to reach its own public address, although the members can.
	isBehindNAT := !slices.ContainsFunc(plan.PeerURLs, func(raw string) bool { return Connect(ctx, raw) == nil })
	return slices.DeleteFunc(urls, func(raw string) bool {
		return member.Advertisers(others, raw) > 0 || (isBehindNAT && slices.ContainsFunc(plan.PeerURLs, func(peer string) bool { return Host(peer) == Host(raw) }))
	})
}

// explainUnreached returns an error with the likely cause. It only blames the firewall if it finds nothing wrong with
// the member's addresses.
func (p *Promoter) explainUnreached(ctx context.Context, l *cluster.Learner, unreached *cluster.UnreachedError) error {
	plan := &p.journal.Plan
	raw := plan.PeerURLs[0]
	host, ip, port := split(raw)

	cause, hint := unreached.Error(), prose.F("let all members connect to port %s of this machine", port)
	lookUp := prose.F("on the other members, `getent hosts %s` must print an address of this machine", quote.Shell(host))
	rejection, loopback, err := l.Process.Rejection(), LoopbackName(ctx, raw), Connect(ctx, raw)
	switch {
	case rejection != "":
		cause = "the TLS handshake fails: " + rejection
		hint = "check --peer-cert-file and --peer-trusted-ca-file, here and on the other members"
	case IsPublic(raw) && !slices.ContainsFunc(plan.ListenPeerURLs, IsPublic):
		cause, hint = "etcd only listens at "+strings.Join(plan.ListenPeerURLs, ","), ListenHint(plan.ListenPeerURLs[0])
	case loopback != "":
		cause += fmt.Sprintf(", and %s leads to %s on this machine", host, loopback)
		hint = prose.F("%s; if it doesn't, advertise the address instead; if it does, %s", lookUp, hint)
	case err != nil:
		cause, hint = remote.Cause(err), addressHint(raw, err)
	case !ip.IsValid():
		hint = prose.F("%s; if it does, %s", lookUp, hint)
	default:
		cause += fmt.Sprintf(": is port %s open in the firewall?", port)
	}
	if rejection == "" && err == nil && p.log.HidesWarnings() && Scheme(raw) == "https" {
		hint += "; if it is open, the TLS handshake may fail: " + etcd.MoreLogHint
	}

	return cluster.NewLearnerError("the new member can't be reached at its peer URL "+strings.Join(plan.PeerURLs, ",")+": "+cause, hint+againHint)
}

const againHint prose.Text = "; then run this command again"

// ListenHint says what to use instead of a loopback address in --listen-peer-urls.
func ListenHint(listen string) prose.Text {
	return prose.F("use --listen-peer-urls %s://ADDRESS:%s, with the address at which the other members reach this machine", Scheme(listen), Port(listen))
}

// addressHint says what to do if this machine gets err when it connects to its own URL.
func addressHint(raw string, err error) prose.Text {
	if errors.As(err, new(*net.DNSError)) {
		return prose.F("make %s lead to this machine on all machines, in DNS or /etc/hosts, or advertise the address instead", Host(raw))
	}
	return prose.F("check that %s leads to this machine, and that the firewall or NAT lets port %s in", Host(raw), Port(raw))
}

// Connect opens a TCP connection to a URL, and closes it.
func Connect(ctx context.Context, raw string) error {
	conn, err := remote.Dial(ctx, "tcp", net.JoinHostPort(Host(raw), Port(raw)), connectTimeout)
	if err != nil {
		return err
	}
	return conn.Close()
}

// isOutOfReach reports whether Connect got no answer from an address that this machine doesn't have, as behind
// a NAT. Other machines may still get through. Only a refusal is an answer: the kernel has many errors for
// a missing or forbidden route, and none of them says more than a timeout does.
func isOutOfReach(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	if !ok || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, context.Canceled) {
		return false
	}
	to, ok := failed.Addr.(*net.TCPAddr) // missing if a name can't be resolved
	return ok && !to.IP.IsLoopback() && !member.IsOwnAddress(to.IP)
}
