package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/promote"
	"etcdops/proxy"
	"etcdops/proxy/admin"
)

// Handlers answer the requests, in the agent.
type Handlers struct {
	admin.Reporter
	Members  *proxy.MemberList
	Promoter *promote.Promoter
	Pinned   member.ClusterID // the cluster that the operator told the agent to follow; 0 means any
	links    discover.Links
	timeline timeline
}

// Serve answers requests on the control socket of a data directory until stop is called. The caller
// must hold the directory's lock, because Serve deletes the socket of an earlier process.
func (h *Handlers) Serve(ctx context.Context, dataDir string, logger *slog.Logger) (stop func(), err error) {
	mux := http.NewServeMux()
	reportRoute.handle(mux, h.report)
	membersRoute.handle(mux, h.members)
	measureRoute(0).handle(mux, h.measure)
	discoveryRoute.handle(mux, h.discovery)
	acceptRoute.handle(mux, h.acceptCluster)
	stateRoute.handle(mux, h.state)
	mux.HandleFunc(trafficRoute.method+" "+trafficRoute.path, h.traffic)
	h.handleFormer(mux)
	for _, action := range []Action{Preview, Start, Continue, Abort, Discard, Update} {
		changeRoute(action).handle(mux, func(ctx context.Context, r ChangeRequest) (ChangeAnswer, error) {
			preview, err := h.change(ctx, action, r)
			return ChangeAnswer{preview, explain(err, ChangeOf(r.Demote), h.Promoter.Phase())}, nil
		})
	}

	path := Socket(dataDir)
	if err := datadir.Delete(path); err != nil {
		return nil, fmt.Errorf("delete the old control socket: %w", err)
	}
	l, err := datadir.ListenSocket(ctx, path, datadir.Access{Mode: 0o600})
	if err != nil {
		return nil, fmt.Errorf("open the control socket: %w", err)
	}
	closeSocket := admin.Serve(ctx, &guardedListener{l, logger}, mux, 0, logger)
	return func() {
		closeSocket()
		_ = datadir.Delete(path)
	}, nil
}

// handle responds with the result of f as JSON, or with 409 and {"error": "…"}. For a POST, f continues
// even if the command disconnects.
func (r route[Request, Answer]) handle(mux *http.ServeMux, f func(context.Context, Request) (Answer, error)) {
	mux.HandleFunc(r.method+" "+r.path, func(w http.ResponseWriter, req *http.Request) {
		var asked Request
		if err := json.NewDecoder(req.Body).Decode(&asked); err != nil && !errors.Is(err, io.EOF) {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if user, ok := any(&asked).(*promote.User); ok { // earlier releases send it only in the header
			user.Name, user.Password, _ = req.BasicAuth()
		}
		ctx := req.Context()
		if r.method == http.MethodPost {
			ctx = context.WithoutCancel(ctx)
		}
		answer, err := f(ctx, asked)
		if err != nil {
			refuse(w, err)
			return
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
}

func refuse(w http.ResponseWriter, reason error) {
	w.WriteHeader(http.StatusConflict)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": reason.Error()})
}

func (h *Handlers) report(context.Context, struct{}) (admin.Report, error) {
	return admin.Report{Status: h.Status(), Stats: h.Stats()}, nil
}

func (h *Handlers) acceptCluster(ctx context.Context, r acceptRequest) (AcceptAnswer, error) {
	state := h.Promoter.State()
	switch phase := state.Phase; {
	case r.ClusterID == 0:
		return AcceptAnswer{}, errors.New("the request has no cluster ID")
	case phase.IsChanging():
		return AcceptAnswer{}, fmt.Errorf("a %s is in progress: finish or undo it first", ChangeOf(phase.IsDemotion()).Noun)
	case phase.IsMember() && r.ClusterID != state.Plan.ClusterID:
		return AcceptAnswer{}, fmt.Errorf("the data of member %s belongs to cluster %s; restore it too, or %s", state.Plan.Name, state.Plan.ClusterID, promote.LeftBehindHint)
	}
	before, err := h.Members.Accept(ctx, r.ClusterID)
	return AcceptAnswer{before, r.ClusterID, len(h.Promoter.Follower.Last().Members), h.Members.Endpoints(), h.Pinned}, err
}

// refreshWait is how long to wait for a new member list. After that, the answer has the last one.
const refreshWait = 5 * time.Second

func (h *Handlers) members(ctx context.Context, user promote.User) (Members, error) {
	began := time.Now()
	h.Members.CheckMembers() // runs at the same time as Inspect, so that both results agree
	status, follower := h.Status(), h.Promoter.Follower
	report := Members{
		Via:    fmt.Sprintf("proxy process %d (%s)", status.PID, status.DataDir),
		Source: follower.Source(), ClusterID: status.ClusterID, RefreshError: cmp.Or(status.RefreshError, status.Waiting),
		TLSFiles: &follower.Inspector("", "").Files,
	}
	if status.ListAt != nil {
		report.ListAt = *status.ListAt
		report.Members = h.inspectMembers(ctx, follower.Inspector(user.Name, user.Password))
		h.links.Mark(ctx, follower.Inspector("", ""), report.Members)
		status = h.Status()
		markUsed(report.Members, status.Endpoints)
		markOwn(report.Members, h.Promoter.State())
		report.Fallbacks = status.UsedFallbacks()
		if ctx.Err() == nil { // otherwise, the members only seem to be unreachable
			h.timeline.mark(&report, began, h.Members.Evidence())
		}
	}
	return report, nil
}

// inspectMembers refreshes the member list and asks the members at the same time, because both are
// slow if members hang or are far away. If the list has changed, it asks again.
func (h *Handlers) inspectMembers(ctx context.Context, inspector *discover.Inspector) []discover.MemberStatus {
	follower := h.Promoter.Follower
	last := follower.Last()
	refreshing, done := context.WithTimeout(ctx, refreshWait)
	go func() {
		defer done()
		_, _ = follower.Refresh(refreshing) // after an error, the last list stays
	}()
	rows := inspector.InspectWithFallbacks(ctx, last.Members, last.Fallbacks)
	<-refreshing.Done()
	if now := follower.Last(); !reflect.DeepEqual(now.Members, last.Members) {
		again, done := context.WithTimeout(ctx, refreshWait)
		defer done()
		h.Members.Refresh(again) // otherwise the proxy would report on the old list
		return inspector.InspectWithFallbacks(ctx, now.Members, now.Fallbacks)
	}
	return rows
}

// markUsed replaces Used and Why with what the running proxy reports. Inspect only derives them from the
// member list.
func markUsed(members []discover.MemberStatus, endpoints []admin.Endpoint) {
	for i := range members {
		m := &members[i]
		m.Used, m.Why = false, ""
		var why []string
		for _, e := range endpoints {
			m.Used = m.Used || e.Used && e.URL == m.Fallback
			if e.MemberID != m.ID || m.ID == 0 && e.MemberName != m.Name || e.Why == member.WhyShared {
				continue
			}
			if e.Why != "" && (len(m.ClientURLs) > 1 || e.Fallback) {
				e.Why = e.URL + ": " + e.Why
			}
			switch {
			case e.Used:
				m.Used = true
			case m.Status == member.Healthy && m.AnsweredAt == e.URL && strings.HasPrefix(e.Why, "dial "):
				why = append(why, "it has just come back, and the proxy uses it after its next check")
			case e.Reason == admin.Unreachable && m.Reason != "" && m.Fallback == "": // m.Reason says the same
			case e.Foreign != 0 && e.Reason != admin.Unreachable && !e.Fallback:
				m.Reason = "" // the reason is about a member of another cluster
				why = append(why, e.Why+"; see: etcdops proxy accept-cluster --help")
			case e.Reason == admin.OwnAddress && e.Why != admin.WhyOwnAddress && len(m.ClientURLs) == 1 && m.Role == discover.RoleVoter:
				m.Reason = e.Why // instead of a guess why another member answers there
			case m.Reason != "" && (e.Reason == "" || e.Reason == admin.Unstarted): // m.Reason explains it in more detail
			default:
				why = append(why, e.Why)
			}
		}
		m.Why = strings.Join(why, "; ")
	}
}

// markOwn says what to do if this machine's member and the cluster disagree.
func markOwn(members []discover.MemberStatus, state promote.State) {
	i := slices.IndexFunc(members, func(m discover.MemberStatus) bool { return m.ID == state.MemberID })
	if i < 0 || !state.Phase.IsMember() {
		return
	}
	own, advice := &members[i], ""
	switch listed, used := strings.Join(own.PeerURLs, ","), strings.Join(state.Plan.PeerURLs, ","); {
	case own.Status != member.Healthy && slices.ContainsFunc(members, func(m discover.MemberStatus) bool { return m.OtherClusterID != 0 }):
		advice = "if the cluster was restored without this machine, " + promote.LeftBehindHint
	case !discover.SamePeerURLs(own.PeerURLs, state.Plan.PeerURLs):
		advice = fmt.Sprintf("the cluster has the peer URL %s, but this machine uses %s. Correct the cluster with etcdctl's \"member update %s\", or run this and restart the service: %s",
			listed, used, own.ID, console.Quote("etcdops", "proxy", "promote", "--update", "--initial-advertise-peer-urls", listed, "--data-dir", state.Plan.DataDir))
	}
	own.Reason = console.OneLine(own.Reason + "\n" + advice)
}

// guardedListener only accepts connections from root and the agent's own user.
type guardedListener struct {
	net.Listener
	logger *slog.Logger
}

// Accept implements net.Listener.
func (g *guardedListener) Accept() (net.Conn, error) {
	for {
		conn, err := g.Listener.Accept()
		if err != nil {
			return nil, err
		}
		uid, err := peerUID(conn)
		if err == nil && (uid == os.Geteuid() || uid == 0) {
			return conn, nil
		}
		g.logger.Debug("control socket: connection refused", "uid", uid, "error", err)
		_ = conn.Close()
	}
}
