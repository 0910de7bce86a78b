package agent

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/remote"
)

func TestSilentMembersBarelyDelayTheStart(t *testing.T) {
	conf, err := config.Values{"data-dir": {Text: t.TempDir()}, "listen-client-urls": {Text: reserve(t)}, "endpoints": {Text: "https://127.0.0.1:1"}}.Parse()
	if err != nil {
		t.Fatal(err)
	}
	dial := remote.Dial
	defer func() { remote.Dial = dial }()
	remote.Dial = func(ctx context.Context, _, _ string, _ time.Duration) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}

	synctest.Test(t, func(t *testing.T) {
		a := newAgent(t.Context(), Env{Console: &console.Console{Stderr: io.Discard}}, conf, nil)
		a.ctx = t.Context()
		a.tls.Store(&tlsFiles{TLS: config.TLS{Members: &tls.Config{Certificates: []tls.Certificate{{}}}}})
		began := time.Now()
		if err := inOrder(a.prepareMembers, a.refuseServingNobody); err != nil || time.Since(began) != 300*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
