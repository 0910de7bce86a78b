package promote_test

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"etcdops/scripts/testkit/watchdog"
)

// asEtcd is the argument that makes the test binary run as a fake etcd.
const asEtcd = "fake-etcd"

// The ways in which a test can end the fake etcd. It fails with any other text as the cause.
const (
	killed   = "killed"
	diskFull = "no space left on device"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asEtcd {
		if err := runEtcd(); err != nil {
			fmt.Fprintf(os.Stderr, `{"level":"fatal","msg":%q}`+"\n", err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) > 1 && os.Args[1] == "--version" { // no version, so the plan's stays
		return
	}
	syscall.Umask(0o022) // a copy of a journal is refused if its group may write it
	watchdog.Start()
	// The tests mostly wait for the Promoter's timers, so the number of CPUs is too low a default. With many more,
	// they compete for the CPU under the race detector, and each takes nearly as long as all together.
	flag.Set("test.parallel", fmt.Sprint(6*runtime.NumCPU()))
	m.Run()
}

// runEtcd acts as the etcd that the ETCD_ variables describe. It joins the fakeCluster, and runs until it
// gets SIGTERM or the cluster tells it to exit.
func runEtcd() error {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := writeLog(os.Getenv("ETCD_DATA_DIR")); err != nil {
		return err
	}
	var listeners []net.Listener
	for raw := range strings.SplitSeq(os.Getenv("ETCD_LISTEN_CLIENT_URLS")+","+os.Getenv("ETCD_LISTEN_PEER_URLS"), ",") {
		network, address, _ := strings.Cut(raw, "://")
		switch network {
		case "unix":
			os.Remove(address)
		case "http":
			network = "tcp"
		default:
			return fmt.Errorf("invalid URL %q", raw)
		}
		listener, err := net.Listen(network, address)
		if err != nil {
			return err
		}
		listeners = append(listeners, listener)
	}
	first, _, _ := strings.Cut(os.Getenv("ETCD_INITIAL_CLUSTER"), ",")
	_, peer, _ := strings.Cut(first, "=")
	exit, err := join(peer)
	if err != nil {
		return err
	}
	calls := grpc.NewServer()
	pb.RegisterMaintenanceServer(calls, fakeEtcd{peer: peer})
	pb.RegisterKVServer(calls, fakeEtcd{})
	pages := http.NewServeMux()
	pages.HandleFunc("GET /metrics", fakeEtcd{peer: peer}.serveMetrics)
	server := newServer(calls, pages)
	for _, listener := range listeners {
		go server.Serve(listener)
	}
	select {
	case <-terminated.Done():
		return server.Shutdown(context.Background()) // like etcd, it sends GOAWAY and waits for open requests
	case cause := <-exit:
		if cause == killed {
			syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}
		return errors.New(cause)
	}
}

func writeLog(dataDir string) error {
	if _, err := os.Stat(filepath.Join(dataDir, "proxy")); err == nil {
		return errors.New("the data directory belongs to a proxy")
	}
	if _, err := os.Stat(filepath.Join(dataDir, leftoverFile)); err == nil {
		return errors.New("the data directory belongs to another member")
	}
	return writeFile(filepath.Join(dataDir, "member/wal/0.wal"), nil)
}

// join publishes the member's name and client URL. The channel receives the reason to exit.
func join(peer string) (<-chan string, error) {
	response, err := http.PostForm(peer+"/join", url.Values{
		"name":   {os.Getenv("ETCD_NAME")},
		"peer":   {os.Getenv("ETCD_INITIAL_ADVERTISE_PEER_URLS")},
		"client": {os.Getenv("ETCD_ADVERTISE_CLIENT_URLS")},
	})
	if err != nil {
		return nil, err
	}
	exit := make(chan string, 1)
	go func() {
		lines := bufio.NewScanner(response.Body)
		lines.Scan()
		exit <- lines.Text()
	}()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(<-exit)
	}
	return exit, nil
}

// fakeEtcd answers the gRPC calls of a hand-over and a drain.
type fakeEtcd struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedKVServer
	peer string
}

func (fakeEtcd) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: header(m3)}, nil
}

// Status names no leader if the fake etcd's peer is down.
func (e fakeEtcd) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	status := &pb.StatusResponse{Header: header(m3)}
	if response, err := http.Get(e.peer + "/leader"); err == nil {
		defer response.Body.Close()
		fmt.Fscan(response.Body, &status.Leader)
	}
	return status, nil
}

func (e fakeEtcd) serveMetrics(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintln(w, "etcd_server_proposals_applied_total", raftIndex)
	if status, _ := e.Status(r.Context(), nil); status.Leader == m3 {
		fmt.Fprintln(w, "etcd_server_is_leader 1")
	}
}

func (e fakeEtcd) MoveLeader(_ context.Context, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	response, err := http.Post(fmt.Sprint(e.peer, "/leader/", r.TargetID), "", nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return &pb.MoveLeaderResponse{}, nil
	case http.StatusConflict:
		return nil, rpctypes.ErrGRPCNotLeader
	}
	return nil, rpctypes.ErrGRPCBadLeaderTransferee
}

// newServer returns a server for gRPC, for the given pages, and for the pages of a healthy member.
func newServer(calls *grpc.Server, pages *http.ServeMux) *http.Server {
	for path, text := range map[string]string{
		"/version": `{"etcdserver":"3.7.3","etcdcluster":"3.7.0"}`,
		"/metrics": fmt.Sprint("etcd_server_proposals_applied_total ", raftIndex),
	} {
		pages.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, text) })
	}
	pages.Handle("/", calls)
	server := &http.Server{Handler: pages, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	return server
}

func writeFile(path string, content []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
}
