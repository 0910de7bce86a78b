package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"reflect"
	"time"

	"etcdops/discover/datadir"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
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

	collector health.Collector
	timeline  health.Timeline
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
		if !decodeRequest(w, req, &asked) {
			return
		}
		if r, ok := any(&asked).(*membersRequest); ok { // earlier releases send the user only in the header
			r.Name, r.Password, _ = req.BasicAuth()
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

// decodeRequest reads the whole body, which may be empty, into asked. If that fails, it responds and returns false.
func decodeRequest(w http.ResponseWriter, req *http.Request, asked any) bool {
	body, err := remote.ReadAll(req.Body, "request", requestLimit)
	if err == nil && len(body) > 0 {
		err = json.Unmarshal(body, asked)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	return err == nil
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

func (h *Handlers) members(ctx context.Context, r membersRequest) (Members, error) {
	began := time.Now()
	h.Members.CheckMembers() // runs at the same time as the collector, so that both results agree
	status, follower := h.Status(), h.Promoter.Follower
	report := Members{
		Via:    fmt.Sprintf("proxy process %d (%s)", status.PID, status.DataDir),
		Source: follower.Source(), ClusterID: status.ClusterID, RefreshError: cmp.Or(status.RefreshError, status.Waiting),
		TLSFiles: &follower.Inspector("", "").Files,
	}
	if status.ListAt == nil {
		return report, nil
	}
	report.ListAt, report.Evidence = *status.ListAt, h.collect(ctx, follower.Inspector(r.Name, r.Password), cmp.Or(r.Depth, health.Glance))
	status = h.Status()
	report.AddUse(status.Endpoints)
	report.Fallbacks = status.UsedFallbacks()
	if state := h.Promoter.State(); state.Phase.IsMember() {
		report.Own = &health.Own{ID: state.MemberID, PeerURLs: state.Plan.PeerURLs, DataDir: state.Plan.DataDir}
	}
	if ctx.Err() == nil { // otherwise, the members only seem to be unreachable
		h.timeline.Mark(&report.Evidence, began, h.Members.Evidence())
	}
	return report, nil
}

// collect refreshes the member list and asks the members at the same time, because both are
// slow if members hang or are far away. If the list has changed, it asks again.
func (h *Handlers) collect(ctx context.Context, inspector *health.Inspector, depth health.Depth) health.Evidence {
	follower := h.Promoter.Follower
	last, wait := follower.Last(), refreshWait
	if depth == health.Listen {
		wait *= 3
	}
	refreshed := make(chan error, 1)
	refreshing, done := context.WithTimeout(ctx, wait)
	defer done()
	go func() { // after an error, the last list stays
		var err error
		if depth == health.Glance {
			_, _ = follower.Refresh(refreshing)
		} else {
			_, err = follower.RefreshAll(refreshing, inspector.Username, inspector.Password)
		}
		refreshed <- err
		done()
	}()
	evidence := h.collector.Collect(ctx, inspector, last, depth)
	<-refreshing.Done()
	if now := follower.Last(); !reflect.DeepEqual(now.Members, last.Members) || !reflect.DeepEqual(now.Others, last.Others) {
		again, done := context.WithTimeout(ctx, refreshWait)
		defer done()
		h.Members.Refresh(again) // otherwise the proxy would report on the old list
		return h.collector.Collect(ctx, inspector, now, depth)
	}
	evidence.OldList = depth != health.Glance && (len(refreshed) == 0 || <-refreshed != nil)
	return evidence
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
