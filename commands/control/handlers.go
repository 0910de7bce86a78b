package control

import (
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
