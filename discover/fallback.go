package discover

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"etcdops/discover/choice"
	"etcdops/discover/dial"
	"etcdops/discover/health/collect"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// identify sets the ID and name of the member behind each fallback of the list that has won. It takes them from the last
// fallbacks or, if mayAsk is set, asks for them. A fallback that doesn't answer soon stays unknown.
func (s *search) identify(ctx context.Context, next choice.Memory, last []member.Member, mayAsk bool) {
	ctx, cancel := context.WithTimeout(ctx, headStart+2*time.Duration(next.Took))
	defer cancel()

	members := next.List.Members
	var all sync.WaitGroup
	for n := range next.List.Fallbacks {
		f := &next.List.Fallbacks[n]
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
				if c, id, err := s.config.Members.Dialer(f.ServerName).Open(ctx, *f, f.ClientURLs[0]); err == nil {
					_ = c.Close()
					set(id)
				}
			})
		}
	}
	all.Wait()
}

// CheckFallbacks corrects r.Clients if the proxy would use its fallbacks. Without fallbacks, it sends no requests.
// isOwn reports whether a URL is the proxy's own.
func (r *Resolution) CheckFallbacks(ctx context.Context, inspector *collect.Inspector, isOwn func(string) bool) {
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

	if near := inspector.Inspect(dial.OnlyNear(ctx), asked[count:]); len(near.Answering()) > 0 { // the usual case
		return
	}
	rows := inspector.Inspect(ctx, asked)
	if len(rows[count:].Answering()) > 0 || len(rows[:count].Answering()) == 0 {
		return
	}

	for n, c := range used {
		c.Used, c.Why = false, cmp.Or(c.Why, prose.Of(rows[count+n].Reason))
	}
	for _, row := range rows[:count] {
		c := ClientURL{URL: row.ClientURLs[0], MemberID: row.AnsweredBy, Used: row.Answers(), Why: prose.Of(row.Reason), Fallback: true}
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
