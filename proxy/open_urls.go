package proxy

import (
	"context"

	"etcdops/discover/access"
)

// followAccess logs when the clients of the forbidden URLs are refused, and when they will be soon. The director decides
// about each new request. But a stream that has got in with our certificate could last for days, and a watch stream could
// even ask for other keys, so followAccess closes the connections of those clients.
func (s *Server) followAccess(ctx context.Context) {
	hasLent := false
	for verdict := access.NotAsked; len(s.forbidden) > 0 && s.director.AwaitAccess(ctx, verdict); {
		switch verdict = s.director.Access(); verdict {
		case access.MostOpen:
			hasLent = true
			s.Logger.Warn("a member requires a client certificate; once half of the voters do, clients without one are refused", "hint", access.Hint(s.forbidden...))
		case access.Refused:
			s.Logger.Warn("clients without a certificate are refused", "reason", access.Problem(s.forbidden...), "hint", access.Hint(s.forbidden...))
			for _, c := range s.conns.Clients() {
				if hasLent && c.Forbidden != nil {
					_ = c.Close()
				}
			}
			hasLent = false
		}
	}
}
