package discover

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"

	"etcdops/discover/clock"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/scripts/testkit/fake"
	"etcdops/scripts/testkit/life"
)

// fakeSite has machines on which a test sets what etcd answers. Machine 2 has the names m2 and alias2. Use it in a
// testing/synctest bubble, and not in parallel.
type fakeSite struct {
	mu       sync.Mutex
	etcds    [life.Machines + 1]fakeEtcd
	closed   []string                 // addresses that refuse connections
	delays   map[string]time.Duration // how long it takes to connect to an address
	registry *fake.Registry           // it answers at registryAddress
	reads    int                      // that need a quorum
	requests int                      // connections, each of which has one question
	trace    *trace
}

const registryAddress = "registry0:2381"

// fakeEtcd is the state of one machine. The zero value is off.
type fakeEtcd struct {
	id        member.MemberID
	clusterID member.ClusterID
	list      []member.Member
	isOn      bool
	isReady   bool // it has had a quorum since its start; until then, only its peer port answers
	hasQuorum bool
	hasAuth   bool
	term      uint64
	revision  int64
}

func peerURLOf(machine int) string   { return fmt.Sprintf("http://m%d:2380", machine) }
func clientURLOf(machine int) string { return fmt.Sprintf("http://m%d:2379", machine) }

// machineAt returns the machine at a URL or an address.
func machineAt(address string) int {
	if strings.Contains(address, "localhost") {
		return 1
	}
	return int(address[strings.LastIndex(address, ":")-1] - '0')
}

func entryOf(m life.Member) member.Member {
	return member.Member{
		ID: member.MemberID(m.ID), Name: fmt.Sprint("m", m.Machine), IsLearner: m.IsLearner,
		PeerURLs: []string{peerURLOf(m.Machine)}, ClientURLs: []string{clientURLOf(m.Machine)},
	}
}

// newFakeSite replaces the network until the test ends.
func newFakeSite(t *testing.T) *fakeSite {
	t.Helper()
	site, network := &fakeSite{trace: newTrace(t)}, remote.Dial
	t.Cleanup(func() { remote.Dial = network })
	ports := map[string]*fakePort{}
	remote.Dial = func(ctx context.Context, _, address string, _ time.Duration) (net.Conn, error) {
		site.trace.connects(address)
		site.mu.Lock()
		site.requests++
		delay := site.delays[address]
		site.mu.Unlock()
		if delay > 0 && clock.Sleep(ctx, delay) != nil {
			return nil, ctx.Err()
		}

		site.mu.Lock()
		isOpen := site.etcds[machineAt(address)].isOn && !slices.Contains(site.closed, address)
		if isOpen && ports[address] == nil {
			ports[address] = newFakePort(t, site, address)
		}
		port, registry := ports[address], site.registry
		site.mu.Unlock()
		switch {
		case address == registryAddress && registry != nil:
			return registry.Pipe(), nil
		case !isOpen:
			return nil, syscall.ECONNREFUSED
		}
		return port.DialContext(ctx)
	}
	return site
}

func (s *fakeSite) etcd(machine int) fakeEtcd {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.etcds[machine]
}

func (s *fakeSite) change(edit func(*fakeEtcd), machines ...int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, machine := range machines {
		edit(&s.etcds[machine])
	}
}

// fakePort is a peer port or a client port. It answers HTTP/1 itself, and is the listener of a gRPC server.
type fakePort struct {
	*bufconn.Listener
	pb.UnimplementedAuthServer
	pb.UnimplementedClusterServer
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	site    *fakeSite
	address string
}

func newFakePort(t *testing.T, site *fakeSite, address string) *fakePort {
	t.Helper()
	p := &fakePort{Listener: bufconn.Listen(1 << 10), site: site, address: address}
	server := grpc.NewServer(grpc.ReadBufferSize(0), grpc.WriteBufferSize(1<<10))
	pb.RegisterAuthServer(server, p)
	pb.RegisterClusterServer(server, p)
	pb.RegisterKVServer(server, p)
	pb.RegisterWatchServer(server, p)
	go server.Serve(p)
	t.Cleanup(server.Stop)
	return p
}

// peekedConn is a connection of which some bytes have been read ahead.
type peekedConn struct {
	net.Conn
	in io.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// tlsHandshake is the first byte from a TLS client.
const tlsHandshake = 0x16

// fakeCertificates returns the certificate of a peer port that is asked with https. No client can verify it.
var fakeCertificates = sync.OnceValue(func() []tls.Certificate {
	_, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"example.test"}}
	der, _ := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
})

// Accept returns the next connection that speaks gRPC.
func (p *fakePort) Accept() (net.Conn, error) {
	for {
		conn, err := p.Listener.Accept()
		if err != nil {
			return nil, err
		}
		e, _ := p.state()
		isPeerPort, in := strings.HasSuffix(p.address, ":2380"), bufio.NewReaderSize(conn, 256)
		if !isPeerPort && !e.isReady {
			continue // the client waits in vain
		}
		switch start, _ := in.Peek(3); {
		case isPeerPort && len(start) > 0 && start[0] == tlsHandshake:
			conn = tls.Server(peekedConn{conn, in}, &tls.Config{Certificates: fakeCertificates(), SessionTicketsDisabled: true})
			_, _ = http.ReadRequest(bufio.NewReader(conn))
		case string(start) != http.MethodGet:
			return peekedConn{conn, in}, nil
		}
		if isPeerPort {
			fmt.Fprintf(conn, "HTTP/1.0 200 OK\r\n%s: %s\r\n\r\n%s", clusterIDHeader, e.clusterID, wireMembers(e.list))
		} else {
			fmt.Fprint(conn, "HTTP/1.0 200 OK\r\n\r\n{}")
		}
		conn.Close()
	}
}

func (p *fakePort) state() (fakeEtcd, *pb.ResponseHeader) {
	e := p.site.etcd(machineAt(p.address))
	return e, e.header()
}

func (e fakeEtcd) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: uint64(e.clusterID), MemberId: uint64(e.id), RaftTerm: e.term, Revision: e.revision}
}

// refusal returns etcd's error for a call that needs a voter and a user, or nil.
func (e fakeEtcd) refusal(ctx context.Context) error {
	switch {
	case slices.ContainsFunc(e.list, func(m member.Member) bool { return m.ID == e.id && m.IsLearner }):
		return rpctypes.ErrGRPCNotSupportedForLearner
	case e.hasAuth && len(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)) == 0:
		return rpctypes.ErrGRPCUserEmpty
	}
	return nil
}

func (p *fakePort) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if e, header := p.state(); e.hasQuorum {
		return &pb.AuthenticateResponse{Header: header, Token: "token"}, nil
	}
	return nil, rpctypes.ErrGRPCTimeout
}

func (p *fakePort) MemberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	e, header := p.state()
	answer := &pb.MemberListResponse{Header: header}
	for _, m := range e.list {
		answer.Members = append(answer.Members, &pb.Member{ID: uint64(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner})
	}
	return answer, e.refusal(ctx)
}

func (p *fakePort) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	p.site.mu.Lock()
	p.site.reads++
	p.site.mu.Unlock()
	p.site.trace.reads(p.address)
	if e, header := p.state(); e.hasQuorum {
		return &pb.RangeResponse{Header: header}, e.refusal(ctx)
	}
	return nil, rpctypes.ErrGRPCNoLeader
}

func (p *fakePort) Watch(watch pb.Watch_WatchServer) error {
	_, header := p.state()
	return watch.Send(&pb.WatchResponse{Header: header, Created: true, Canceled: true})
}
