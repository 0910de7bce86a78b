package discover

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// fallbacks returns member.List.Fallbacks, without the members behind them.
func (s *search) fallbacks() (list []member.Member) {
	for _, clientURL := range appendNew(nil, slices.Concat(s.given, clientURLsOf(s.found.list))...) {
		if _, err := member.ParseURL(clientURL); err == nil && member.Advertisers(s.found.list, clientURL) != 1 {
			list = append(list, s.found.unknownMember(clientURL))
		}
	}
	return list
}

func clientURLsOf(members []member.Member) (urls []string) {
	for _, m := range members {
		urls = appendNew(urls, m.ClientURLs...)
	}
	return urls
}

// identify sets the ID and name of the member behind each fallback. It takes them from the last
// fallbacks or, if mayAsk is set, asks for them. A fallback that doesn't answer soon stays unknown.
func (s *search) identify(ctx context.Context, fallbacks, last []member.Member, mayAsk bool) {
	ctx, cancel := context.WithTimeout(ctx, headStart+2*time.Duration(s.found.Took))
	defer cancel()
	members := s.found.list
	var all sync.WaitGroup
	for n := range fallbacks {
		f := &fallbacks[n]
		set := func(id member.MemberID) {
			if i := slices.IndexFunc(members, func(m member.Member) bool { return m.ID == id && id != 0 }); i >= 0 {
				f.ID, f.Name = id, members[i].Name
			}
		}
		if member.Advertisers(members, f.ClientURLs[0]) > 1 {
			continue // any member may answer there
		}
		if i := slices.IndexFunc(last, func(m member.Member) bool { return slices.Equal(m.ClientURLs, f.ClientURLs) }); i >= 0 {
			set(last[i].ID)
		}
		if f.ID == 0 && mayAsk && members[0].ID != 0 {
			all.Go(func() {
				if c, id, err := s.config.Inspector.dialer(f.ServerName).Open(ctx, *f, f.ClientURLs[0]); err == nil {
					_ = c.Close()
					set(id)
				}
			})
		}
	}
	all.Wait()
}

// InspectWithFallbacks is like Inspect. But if no voter answers at a URL of its own, it does what
// the proxy does, and asks at the fallbacks. If the IDs of the members are unknown, because auth
// is enabled, the rows are then those of the fallbacks. Otherwise, it also compares the members' data.
func (i *Inspector) InspectWithFallbacks(ctx context.Context, members, fallbacks []member.Member) []MemberStatus {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	fallbacks = slices.Clone(fallbacks)
	for n := range fallbacks {
		fallbacks[n].ID = 0 // it may be a load balancer
	}
	answers := make(chan []MemberStatus, 1)
	go func() { answers <- i.Inspect(ctx, fallbacks) }() // now, so that the time limits don't add up
	rows := i.Inspect(ctx, members)
	if slices.ContainsFunc(rows, func(r MemberStatus) bool { return r.Used && member.Advertisers(members, r.AnsweredAt) == 1 }) {
		i.markDiffering(ctx, members, rows)
		return rows
	}
	others := <-answers
	if slices.ContainsFunc(others, answered) && !slices.ContainsFunc(members, func(m member.Member) bool { return m.ID != 0 }) {
		return others
	}
	for _, answer := range others {
		answer.Fallback = answer.AnsweredAt
		switch n := slices.IndexFunc(rows, func(r MemberStatus) bool { return r.ID == answer.answeredBy }); {
		case !answered(answer):
		case n < 0: // the list is outdated
			rows = append(rows, answer)
		case rows[n].Status == member.Unreachable:
			own := rows[n]
			answer.ID, answer.Name, answer.Role, answer.Used, answer.Why = own.ID, own.Name, own.Role, own.Used, own.Reason
			answer.PeerURLs, answer.ClientURLs = own.PeerURLs, own.ClientURLs
			rows[n] = answer
		}
	}
	markSkew(rows)
	explainNoLeader(rows)
	return rows
}

// InspectThroughProxy is like InspectWithFallbacks, if the fallbacks are a proxy whose certificates the caller
// doesn't have. A failed TLS handshake then says nothing about a member.
func (i *Inspector) InspectThroughProxy(ctx context.Context, members, proxy []member.Member) []MemberStatus {
	const noCertificate = "it can't be asked without certificates"
	guest := *i
	guest.Explain = func(err error) string {
		if remote.TLSCause(err) == "" {
			return ""
		}
		return noCertificate
	}
	rows := guest.InspectWithFallbacks(ctx, members, proxy)
	for n := range rows {
		switch row := &rows[n]; {
		case row.ID == 0: // it is the proxy itself
			row.limit = "The member list needs a login."
		case row.Fallback != "":
			row.Fallback, row.Why = "", ""
		case strings.Contains(row.Reason, noCertificate):
			row.Status, row.Problem, row.Reason, row.limit = member.Unknown, "", "", "Without certificates, only one member can be asked."
		}
	}
	return rows
}

func answered(row MemberStatus) bool { return row.Status != member.Unreachable }

// CheckFallbacks corrects r.Clients if the proxy would use its fallbacks. It sends no requests if
// there are none. isOwn reports whether a URL is the proxy's own.
func (r *Resolution) CheckFallbacks(ctx context.Context, inspector *Inspector, isOwn func(string) bool) {
	asked := slices.DeleteFunc(slices.Clone(r.Fallbacks), func(m member.Member) bool { return isOwn(m.ClientURLs[0]) })
	count := len(asked)
	if count == 0 {
		return
	}
	var used []*ClientURL
	for n, c := range r.Clients {
		if c.Used {
			m := asked[0] // any member of the cluster may answer
			m.ClientURLs = []string{c.URL}
			asked, used = append(asked, m), append(used, &r.Clients[n])
		}
	}
	rows := inspector.Inspect(ctx, asked)
	if slices.ContainsFunc(rows[count:], answered) || !slices.ContainsFunc(rows[:count], answered) {
		return
	}
	for n, c := range used {
		c.Used, c.Why = false, cmp.Or(c.Why, rows[count+n].Reason)
	}
	for _, row := range rows[:count] {
		c := ClientURL{URL: row.ClientURLs[0], MemberID: row.answeredBy, Used: answered(row), Why: row.Reason, Fallback: true}
		if n := slices.IndexFunc(r.Members, func(m member.Member) bool { return m.ID == c.MemberID }); n >= 0 && c.Used {
			c.Member = r.Members[n].Name
		}
		if c.Used {
			c.Why = "used until an advertised client URL can be reached"
			r.Clients = slices.DeleteFunc(r.Clients, func(shared ClientURL) bool { return shared.URL == c.URL })
		}
		r.Clients = append(r.Clients, c)
	}
}
