package control

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"etcdops/commands/console"
	"etcdops/discover"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/promote/cluster"
	"etcdops/promote/preflight"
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
}

// Serve answers requests on the control socket of a data directory until stop is called. The caller
// must hold the directory's lock, because Serve deletes the socket of an earlier process.
func (h *Handlers) Serve(ctx context.Context, dataDir string, logger *slog.Logger) (stop func(), err error) {
	mux := http.NewServeMux()
	reportRoute.handle(mux, h.report)
	membersRoute.handle(mux, h.members)
	acceptRoute.handle(mux, h.acceptCluster)
	stateRoute.handle(mux, h.state)
	for _, action := range []Action{Preview, Start, Continue, Abort, Discard} {
		changeRoute(action).handle(mux, func(ctx context.Context, r ChangeRequest) (ChangeAnswer, error) {
			preview, err := h.change(ctx, action, r)
			return ChangeAnswer{preview, explain(err, ChangeOf(r.Demote))}, nil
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
			w.WriteHeader(http.StatusConflict)
			_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
			return
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
}

func (h *Handlers) report(context.Context, struct{}) (admin.Report, error) {
	return admin.Report{Status: h.Status(), Stats: h.Stats()}, nil
}

func (h *Handlers) acceptCluster(ctx context.Context, r acceptRequest) (AcceptAnswer, error) {
	switch phase := h.Promoter.Phase(); {
	case r.ClusterID == 0:
		return AcceptAnswer{}, errors.New("the request has no cluster ID")
	case phase.IsChanging():
		return AcceptAnswer{}, fmt.Errorf("a %s is in progress: finish or undo it first", ChangeOf(phase.IsDemotion()).Noun)
	}
	before, err := h.Members.Accept(ctx, r.ClusterID)
	return AcceptAnswer{before, r.ClusterID, len(h.Promoter.Follower.Last().Members), h.Members.Endpoints(), h.Pinned}, err
}

// refreshWait is how long to wait for a new member list. After that, the answer has the last one.
const refreshWait = 5 * time.Second

func (h *Handlers) members(ctx context.Context, user promote.User) (Members, error) {
	h.Members.CheckMembers() // runs at the same time as Inspect, so that both results agree
	status, follower := h.Status(), h.Promoter.Follower
	report := Members{
		Via:       fmt.Sprintf("proxy process %d (%s)", status.PID, status.DataDir),
		ClusterID: status.ClusterID, RefreshError: cmp.Or(status.RefreshError, status.Waiting),
	}
	if status.ListAt != nil {
		report.ListAt = *status.ListAt
		report.Members = inspectMembers(ctx, follower, follower.Inspector(user.Name, user.Password))
		h.links.Mark(ctx, follower.Inspector("", ""), report.Members)
		status = h.Status()
		markUsed(report.Members, status.Endpoints)
		report.Fallbacks = status.UsedFallbacks()
	}
	return report, nil
}

// inspectMembers refreshes the member list and asks the members at the same time, because both are
// slow if members hang or are far away. If the list has changed, it asks again.
func inspectMembers(ctx context.Context, follower *discover.Follower, inspector *discover.Inspector) []discover.MemberStatus {
	last := follower.Last()
	refreshing, done := context.WithTimeout(ctx, refreshWait)
	go func() {
		defer done()
		_, _ = follower.Refresh(refreshing) // after an error, the last list stays
	}()
	rows := inspector.InspectWithFallbacks(ctx, last.Members, last.Fallbacks)
	<-refreshing.Done()
	if now := follower.Last(); !reflect.DeepEqual(now.Members, last.Members) {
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

func (h *Handlers) state(context.Context, struct{}) (State, error) {
	s := h.Promoter.State()
	return State{
		State: s, Failure: explain(s.Err, ChangeOf(s.OfDemotion)), PID: os.Getpid(),
		Member: s.Phase.IsMember(), Undoing: s.Phase.IsUndo() || s.Phase.IsDemotion(), Demoting: s.Phase.IsDemotion(),
	}, nil
}

// change begins an action. It returns a preview if that was requested, or if Start is refused.
func (h *Handlers) change(ctx context.Context, action Action, r ChangeRequest) (*preflight.Preview, error) {
	p := h.Promoter
	switch action {
	case Continue:
		return nil, p.Continue(r.Options)
	case Abort:
		return nil, p.Abort(r.Options)
	case Discard:
		return nil, promote.Discard(p.DataDir)
	}
	preview, err := preflight.Run(ctx, p, r.Request, r.User)
	switch {
	case err != nil || len(preview.Refusals) > 0 || action == Preview:
		return preview, err
	case r.Demote:
		return nil, p.Demote(r.Options)
	}
	return nil, p.Start(preview.Plan, r.Options)
}

// explain adds an exit code and a hint to the error of a promotion or demotion.
func explain(err error, change Change) *console.Failure {
	if err == nil {
		return nil
	}
	var (
		other    *promote.PhaseError
		half     *promote.HalfwayError
		undone   *promote.UndoneError
		voter    *cluster.VoterError
		replaced *promote.ReplacedError
	)
	f := &console.Failure{Code: console.ExitRefused, Message: console.OneLine(err.Error())}
	needsUser := errors.Is(err, remote.ErrNeedsUser) || errors.Is(err, cluster.ErrNeedsRoot) || errors.Is(err, cluster.ErrWrongPassword)
	switch {
	case errors.Is(err, promote.ErrRunning), errors.As(err, &other) && other.Phase.IsChanging():
		f.Code, f.Hint = console.ExitLocked, "see its progress with: "+change.Command
	case errors.As(err, &voter):
		f.Hint = fmt.Sprintf("continue with: etcdops proxy promote --continue; or remove the member yourself: etcdctl member remove %s", voter.ID)
	case errors.As(err, &replaced):
		f.Hint = "if you want to keep that member, stop this proxy and delete " + replaced.Journal
	case errors.As(err, &undone) && undone.Refused:
		f.Message, f.Hint = "refused, nothing was changed: "+f.Message, "if another member is joining, wait for it; otherwise fix the cause; then run this command again"
		if needsUser {
			f.Hint = "add --user NAME --password-file FILE for an etcd user that has the root role"
		}
	case errors.As(err, &undone):
		f.Code, f.Message, f.Hint = console.ExitFailed, change.Noun+" undone: "+f.Message, "fix the cause, then run this command again; etcd's log is in the proxy's log"
	case errors.As(err, &half) && needsUser:
		f.Code, f.Hint = console.ExitHalfway, "run this command again with --user NAME --password-file FILE for an etcd user that has the root role"
	case errors.As(err, &half):
		f.Code, f.Hint = console.ExitHalfway, change.ContinueHint()
	case errors.As(err, new(*cluster.UnknownOutcomeError)):
		f.Code, f.Hint = console.ExitHalfway, "to see whether the new member was added: etcdops proxy members"
	case errors.Is(err, os.ErrPermission):
		f.Hint = "check the permissions of the proxy's user"
	default:
		f.Hint = "see the members with: etcdops proxy members"
	}
	return f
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

// Register registers this process in a run directory, until unregister is called.
func Register(runDir string, status admin.Status) (unregister func(), err error) {
	dir, err := datadir.Make(runDir, 0o755)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	dataDir, _ := filepath.Abs(status.DataDir) // can't fail: the data directory is open
	text, _ := json.Marshal(Registration{
		PID: os.Getpid(), DataDir: dataDir, Control: Socket(dataDir), ListenClientURLs: status.ListenClientURLs,
		Started: status.Started, Network: networkNamespace(),
	})
	path := dir.Path(fmt.Sprintf("%.8x.json", sha256.Sum256([]byte(dataDir))))
	err = dir.WriteFile(filepath.Base(path), append(text, '\n'), 0o644)
	return func() { _ = datadir.Delete(path) }, err
}
