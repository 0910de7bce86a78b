package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// endlessServer returns the URL of a server that sends start, and then repeats more until the client leaves.
func endlessServer(t *testing.T, start, more string) string {
	t.Helper()
	l := listen(t)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		for _, err = io.WriteString(conn, start); err == nil; {
			_, err = io.WriteString(conn, strings.Repeat(more, 1000))
		}
	}()
	return "http://" + l.Addr().String()
}

func TestEndlessResponse(t *testing.T) {
	const (
		ok     = "HTTP/1.1 200 OK\r\n"
		header = "response header is larger than the limit of 64 KiB"
		body   = "response is larger than the limit of 4.0 MiB"
	)
	for name, test := range map[string]struct{ start, more, want string }{
		"status line":   {"HTTP/1.1 200 ", "x", header},
		"one field":     {ok + "X: ", "x", header},
		"fields":        {ok, "X: y\r\n", header},
		"body":          {ok + "\r\n", "xxxx", body},
		"with a length": {ok + "Content-Length: 2147483648000\r\n\r\n", "xxxx", body},
		"chunks":        {ok + "Transfer-Encoding: chunked\r\n\r\n", "8\r\nxxxxxxxx\r\n", body},
		"trailer":       {ok + "Transfer-Encoding: chunked\r\n\r\n0\r\n", "X: y\r\n", "long trailer"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Dialer{}.Metrics(t.Context(), 0, endlessServer(t, test.start, test.more))
			if !strings.Contains(text(err), test.want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestResponseAtTheLimit(t *testing.T) {
	l := listen(t)
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, BodyLimit)) }))
	answer, err := Dialer{}.Get(t.Context(), "http://"+l.Addr().String(), "/metrics")
	if err != nil || len(answer.Body) != BodyLimit {
		t.Errorf("got %d bytes, %v", len(answer.Body), err)
	}
}

// largeCluster has a member list of any length, and a response header of any size.
type largeCluster struct {
	pb.UnimplementedClusterServer
	members, header int
}

func (c *largeCluster) MemberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	list := &pb.MemberListResponse{Header: header()}
	for i := range c.members {
		urls := []string{fmt.Sprintf("https://%0250d:2379", i), fmt.Sprintf("https://%0250d:2380", i)}
		list.Members = append(list.Members, &pb.Member{ID: uint64(i + 1), Name: urls[0], PeerURLs: urls, ClientURLs: urls})
	}
	return list, grpc.SetHeader(ctx, metadata.Pairs("x", strings.Repeat("x", c.header)))
}

func TestGRPCLimits(t *testing.T) {
	ask := func(cluster *largeCluster) (members int, err error) {
		l, server := listen(t), grpc.NewServer()
		pb.RegisterClusterServer(server, cluster)
		go server.Serve(l)
		defer server.Stop()
		c, err := Dialer{}.Connect(t.Context(), "http://"+l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		list, err := c.MemberList(t.Context())
		return len((*pb.MemberListResponse)(list).GetMembers()), err
	}
	if n, err := ask(&largeCluster{members: 1000}); n != 1000 {
		t.Errorf("got %d of 1,000 members with long URLs: %v", n, err)
	}
	if _, err := ask(&largeCluster{members: 4000}); err == nil || Cause(err) != "response is larger than the limit of 4.0 MiB" {
		t.Errorf("a long list: %v", err)
	}
	if _, err := ask(&largeCluster{header: HeaderLimit}); err == nil {
		t.Error("a long header was accepted")
	}
}

// failingReader counts the calls of Read, which all fail.
type failingReader int

func (r *failingReader) Read([]byte) (int, error) {
	*r++
	return 0, io.ErrClosedPipe
}

func TestReadAllStopsAtAnError(t *testing.T) {
	var reads failingReader
	if _, err := ReadAll(&reads, "response", BodyLimit); !errors.Is(err, io.ErrClosedPipe) || reads != 1 {
		t.Errorf("got %v after %d reads", err, reads)
	}
}
