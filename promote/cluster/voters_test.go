package cluster

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/net/http2"

	"etcdops/discover/member"
	"etcdops/scripts/testkit/fake"
)

func TestClientURLsAreNotShared(t *testing.T) {
	members := []member.Member{
		{ID: 1, Name: "m1", ClientURLs: []string{"http://all:2379", "http://m1:2379"}},
		{ID: 2, Name: "m2", ClientURLs: []string{"http://all:2379"}},
	}
	for except, want := range [][]string{{"http://m1:2379", "http://all:2379"}, {"http://all:2379"}, {"http://m1:2379"}} {
		if got := ClientURLs(members, member.MemberID(except)); !slices.Equal(got, want) {
			t.Errorf("without member %d: got %q, want %q", except, got, want)
		}
	}
}

func TestConnectionIsNotReusedAfterTimeout(t *testing.T) {
	f, c := newFakeVoter(t), &Cluster{ID: fakeCluster}
	defer c.Close()
	var used []*clientv3.Client
	for _, timeout := range []time.Duration{time.Minute, 0, time.Minute} {
		err := c.call(t.Context(), f.url, timeout, func(ctx context.Context, client *clientv3.Client) error {
			used = append(used, client)
			_, err := client.Get(ctx, "key")
			return err
		})
		if (err != nil) != (timeout == 0) {
			t.Fatalf("with a limit of %v: %v", timeout, err)
		}
	}
	if used[0] != used[1] || used[1] == used[2] {
		t.Errorf("the calls used the clients %v", used)
	}
}

func TestUnansweredPingEndsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake.DialPipes(t, map[string]func(context.Context) (net.Conn, error){"127.0.0.1:1": func(context.Context) (net.Conn, error) {
			client, server := net.Pipe()
			go func() { _ = http2.NewFramer(server, nil).WriteSettings() }()
			go func() { _, _ = io.Copy(io.Discard, server) }()
			return client, nil
		}})
		err := new(Cluster).call(t.Context(), "http://127.0.0.1:1", time.Minute, func(ctx context.Context, client *clientv3.Client) error {
			_, err := client.MemberRemove(ctx, 1)
			return err
		})
		if err == nil || !strings.Contains(err.Error(), "keepalive ping") || classify(err) != unknown {
			t.Errorf("got %v", err)
		}
	})
}
