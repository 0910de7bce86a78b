package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

var jsonPaths = map[string]string{
	pb.KV_Put_FullMethodName:               "/v3/kv/put",
	pb.KV_Range_FullMethodName:             "/v3/kv/range",
	pb.KV_Txn_FullMethodName:               "/v3/kv/txn",
	pb.Watch_Watch_FullMethodName:          "/v3/watch",
	pb.Lease_LeaseGrant_FullMethodName:     "/v3/lease/grant",
	pb.Lease_LeaseKeepAlive_FullMethodName: "/v3/lease/keepalive",
	pb.Auth_Authenticate_FullMethodName:    "/v3/auth/authenticate",
}

// jsonConn makes gRPC calls through the JSON gateway, so that all clients can share their code.
type jsonConn struct {
	client *http.Client
	url    string
	logsIn bool // before its first call, and before the next one after its token was refused
	token  atomic.Pointer[string]
}

// Invoke implements grpc.ClientConnInterface.
func (c *jsonConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	body, err := c.post(ctx, method, request)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return protojson.Unmarshal(text, response.(proto.Message))
}

func (c *jsonConn) post(ctx context.Context, method string, message any) (io.ReadCloser, error) {
	if c.logsIn && c.token.Load() == nil && method != pb.Auth_Authenticate_FullMethodName {
		login, err := pb.NewAuthClient(c).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root"})
		if err != nil {
			return nil, fmt.Errorf("log in: %w", err)
		}
		c.token.Store(&login.Token)
	}
	text, _ := protojson.Marshal(message.(proto.Message))
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.url+jsonPaths[method], bytes.NewReader(text))
	token := c.token.Load()
	if token != nil {
		request.Header.Set("Authorization", *token)
	}
	response, err := c.client.Do(request)
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode == http.StatusOK:
		return response.Body, nil
	case response.StatusCode == http.StatusUnauthorized:
		c.token.CompareAndSwap(token, nil)
	}
	defer response.Body.Close()
	text, _ = io.ReadAll(response.Body)
	return nil, fmt.Errorf("%d %s", response.StatusCode, bytes.TrimSpace(text))
}

// NewStream implements grpc.ClientConnInterface.
func (c *jsonConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	s := &jsonStream{conn: c, method: method, results: make(chan json.RawMessage)}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	return s, nil
}

// jsonStream sends each message as a request of its own.
type jsonStream struct {
	grpc.ClientStream // nil: clientv3 doesn't use the other methods
	conn              *jsonConn
	method            string
	ctx               context.Context
	fail              context.CancelCauseFunc
	results           chan json.RawMessage
}

func (s *jsonStream) Context() context.Context { return s.ctx }

func (s *jsonStream) SendMsg(message any) error {
	go func() {
		if err := s.exchange(message); !errors.Is(err, io.EOF) || s.method == pb.Watch_Watch_FullMethodName {
			s.fail(err)
		}
	}()
	return nil
}

// exchange passes on the results for one message. It returns io.EOF after a complete response.
func (s *jsonStream) exchange(message any) error {
	body, err := s.conn.post(s.ctx, s.method, message)
	if err != nil {
		return err
	}
	defer body.Close()
	for lines := json.NewDecoder(body); ; {
		var line struct{ Result, Error json.RawMessage }
		if err := lines.Decode(&line); err != nil {
			return err
		}
		if line.Error != nil {
			return errors.New(string(line.Error))
		}
		select {
		case s.results <- line.Result:
		case <-s.ctx.Done():
		}
	}
}

// RecvMsg reports all failures as UNAVAILABLE, after which clients open a new stream.
func (s *jsonStream) RecvMsg(message any) error {
	select {
	case result := <-s.results:
		return protojson.Unmarshal(result, message.(proto.Message))
	case <-s.ctx.Done():
		return status.Error(codes.Unavailable, context.Cause(s.ctx).Error())
	}
}
