package cluster

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// etcd's JSON gateway is a gRPC client of one of its URLs, chosen at random. After GOAWAY it connects again, and at a TCP
// port it reaches the proxy. But a unix socket is gone by then, so the JSON calls at all URLs that are still open would fail.

// ForwardSockets makes each of etcd's unix sockets lead to the proxy, from when etcd closes it until End. Call it before
// etcd gets SIGTERM. It leaves out sockets with TLS or without HTTP, where GOAWAY can't be delayed.
func (d *Drain) ForwardSockets(ctx context.Context, proxyURL string) {
	for _, r := range d.open {
		url := r.client.Endpoints()[0]
		path, isSocket := strings.CutPrefix(url, "unix://")
		if !isSocket {
			continue
		}
		// etcd deletes the socket, closes the idle connection, and sends GOAWAY when the busy one has ended.
		idle, busy := dialIdle(ctx, url), dialOptions(ctx, url, "Content-Length: 1\r\nExpect: 100-continue\r\n")
		d.closeAtEnd(idle, busy)
		if idle == nil || busy == nil {
			continue
		}
		d.forwarders.Go(func() {
			_, _ = idle.Read(make([]byte, 1))
			l, err := datadir.ListenSocket(d.ctx, path, datadir.Access{Mode: 0o600})
			_ = busy.Close()
			if err != nil { // etcd was killed, or the Drain has ended
				return
			}
			d.closeAtEnd(l)
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go d.forward(c, proxyURL)
			}
		})
	}
}

// forward copies data between a connection and the proxy, until either closes.
func (d *Drain) forward(c net.Conn, proxyURL string) {
	defer c.Close()
	to, err := member.ParseURL(proxyURL)
	if err != nil {
		return
	}
	network, address := member.Address(to)
	proxy, err := remote.Dial(d.ctx, network, address, 0)
	if err != nil {
		return
	}
	d.closeAtEnd(proxy)
	if member.IsSecure(to) {
		config := d.tls.Clone()
		config.NextProtos = []string{"h2"}
		proxy = tls.Client(proxy, config)
	}
	go func() {
		defer proxy.Close()
		_, _ = io.Copy(proxy, c)
	}()
	_, _ = io.Copy(c, proxy)
}

// closeAtEnd has End close those of the arguments that aren't nil.
func (d *Drain) closeAtEnd(list ...io.Closer) {
	for _, c := range list {
		if c != nil {
			context.AfterFunc(d.ctx, func() { _ = c.Close() })
		}
	}
}
