//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// client sends one request at a time and checks the response. Each client has its own key.
type client interface {
	put(ctx context.Context) error
	// get expects the value of the last put.
	get(ctx context.Context) error
}

// connect opens the given number of connections, each with one client per stream. If v.conns is set,
// the same number of clients share v.conns connections. All connections stay open until ctx is
// cancelled. Each client puts its key once.
func (v *variant) connect(ctx context.Context, conns, streams int) (clients []client, err error) {
	if v.conns > 0 {
		conns, streams = v.conns, conns*streams/v.conns
	}
	for range conns {
		if v.v2 || v.json {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", v.address)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			clients = append(clients, &httpClient{data: newData(len(clients)), json: v.json, conn: conn, r: bufio.NewReader(conn)})
			continue
		}
		conn, err := v.dial(ctx)
		if err != nil {
			return nil, err
		}
		for range streams {
			clients = append(clients, &grpcClient{data: newData(len(clients)), kv: etcdserverpb.NewKVClient(conn)})
		}
	}
	for _, c := range clients {
		if err := c.put(ctx); err != nil {
			return nil, err
		}
	}
	return clients, nil
}

// dial connects like clientv3, but without retries. The connection is closed when ctx is cancelled.
func (v *variant) dial(ctx context.Context, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	secure := insecure.NewCredentials()
	if v.tls != nil {
		secure = credentials.NewTLS(v.tls)
	}
	options = append(options, grpc.WithTransportCredentials(secure), grpc.WithNoProxy(), grpc.WithDisableRetry(), grpc.WithDisableServiceConfig())
	conn, err := grpc.NewClient("passthrough:///"+v.address, options...)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

type data struct {
	key, value string
	puts       int
	size       int // of a value, in bytes
}

func newData(client int) data { return data{key: fmt.Sprintf("bench/%06d", client), size: 64} }

func (d *data) change() {
	d.puts++
	d.value = fmt.Sprintf("%s:%d:", d.key, d.puts)
	d.value += strings.Repeat("x", d.size-len(d.value))
}

// grpcClient is one stream of a connection.
type grpcClient struct {
	data
	kv       etcdserverpb.KVClient
	revision int64 // of the last put
}

func (c *grpcClient) put(ctx context.Context) error {
	c.change()
	res, err := c.kv.Put(ctx, &etcdserverpb.PutRequest{Key: []byte(c.key), Value: []byte(c.value)})
	if err != nil {
		return fmt.Errorf("put %s: %w", c.key, err)
	}
	if res.Header == nil || res.Header.Revision <= c.revision {
		return fmt.Errorf("put %s: got %v after revision %d", c.key, res, c.revision)
	}
	c.revision = res.Header.Revision
	return nil
}

func (c *grpcClient) get(ctx context.Context) error {
	res, err := c.kv.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte(c.key)})
	if err != nil {
		return fmt.Errorf("range %s: %w", c.key, err)
	}
	if len(res.Kvs) != 1 || string(res.Kvs[0].Key) != c.key || string(res.Kvs[0].Value) != c.value {
		return fmt.Errorf("range %s: got %v instead of %q", c.key, res, c.value)
	}
	return nil
}

// count is a linearizable read that lets other clients write the key.
func (c *grpcClient) count(ctx context.Context) error {
	res, err := c.kv.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte(c.key), CountOnly: true})
	if err == nil && res.Count != 1 {
		return fmt.Errorf("count %s: got %v", c.key, res)
	}
	return err
}

// httpClient uses the v2 API or the JSON gateway. It avoids http.Client, which would use more CPU time than the
// proxies that we measure.
type httpClient struct {
	data
	json bool
	conn net.Conn
	r    *bufio.Reader
	body bytes.Buffer
}

func (c *httpClient) put(context.Context) error {
	c.change()
	if c.json {
		return c.post("put", fmt.Sprintf(`{"key":"%s","value":"%s"}`, inJSON(c.key), inJSON(c.value)), `"revision"`)
	}
	body := "value=" + url.QueryEscape(c.value)
	return c.request("set", fmt.Sprintf("PUT /v2/keys/%s HTTP/1.1\r\nHost: etcd\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", c.key, len(body), body), c.inV2("set"))
}

func (c *httpClient) get(context.Context) error {
	if c.json {
		return c.post("range", fmt.Sprintf(`{"key":"%s"}`, inJSON(c.key)), inJSON(c.value))
	}
	return c.request("get", "GET /v2/keys/"+c.key+" HTTP/1.1\r\nHost: etcd\r\n\r\n", c.inV2("get"))
}

// inJSON returns a key or a value as the JSON gateway has it.
func inJSON(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// inV2 returns the beginning of a v2 response with the client's key and value.
func (c *httpClient) inV2(action string) string {
	return fmt.Sprintf(`{"action":"%s","node":{"key":"/%s","value":"%s"`, action, c.key, c.value)
}

func (c *httpClient) post(action, body, want string) error {
	return c.request(action, fmt.Sprintf("POST /v3/kv/%s HTTP/1.1\r\nHost: etcd\r\nContent-Length: %d\r\n\r\n%s", action, len(body), body), want)
}

// request sends a request, and checks that the response contains want.
func (c *httpClient) request(action, request, want string) error {
	_, err := io.WriteString(c.conn, request)
	if err != nil {
		return fmt.Errorf("%s %s: %w", action, c.key, err)
	}
	res, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return fmt.Errorf("%s %s: %w", action, c.key, err)
	}
	defer res.Body.Close()
	c.body.Reset()
	if _, err = c.body.ReadFrom(res.Body); err != nil {
		return fmt.Errorf("%s %s: %w", action, c.key, err)
	}
	if res.StatusCode >= 300 || !bytes.Contains(c.body.Bytes(), []byte(want)) {
		return fmt.Errorf("%s %s: got status %s, %q instead of %s", action, c.key, res.Status, c.body.Bytes(), want)
	}
	return nil
}
