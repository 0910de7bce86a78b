package proxy

import (
	"context"

	"etcdops/discover/access"
)

// followAccess logs when the clients of the forbidden URLs are refused, and when they will be soon. The director decides
// about each new request. But a stream that has got in with our certificate could last for days, and a watch stream could
// even ask for other keys, so followAccess closes the connections of those clients.
func (s *Server) followAccess(ctx context.Context) {
	var last access.Verdict // the last one other than Undecided
	for verdict := last; len(s.forbidden) > 0 && s.director.AwaitAccess(ctx, verdict); {
		if verdict = s.director.Access(); verdict == access.Undecided || verdict == last {
			continue
		}
		if last == access.Refused {
			s.Logger.Info("clients without a certificate are served again")
		}

		switch verdict {
		case access.MostOpen:
			s.Logger.Warn("a member requires a client certificate; once half of the voters do, clients without one are refused", "hint", access.Hint(s.forbidden...))
		case access.Refused:
			s.Logger.Warn("clients without a certificate are refused", "reason", access.Problem(s.forbidden...), "hint", access.Hint(s.forbidden...))
			for _, c := range s.conns.Clients() {
				if last == access.MostOpen && c.Forbidden != nil {
					_ = c.Close()
				}
			}
		}
		last = verdict
	}
}
