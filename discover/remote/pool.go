package remote

import (
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"

	"etcdops/discover/member"
)

// Pool keeps the connection to each client URL between the steps of a short command, because a new one takes three
// round trips. Such a connection isn't opened again, so it always leads to the same server. The zero value is ready
// for concurrent use.
type Pool struct{ idle sync.Map } // poolKey → *Conn

type poolKey struct{ url, serverName string }

// Conn is a client, with what is known about the server at its other end.
type Conn struct {
	*clientv3.Client
	Probed Response        // see Dialer.Probe
	Member member.MemberID // who has been seen to answer; 0 = unknown
}

// workingStates has Connecting, because gRPC lets calls use a connection before it reports it as ready.
var workingStates = []connectivity.State{connectivity.Connecting, connectivity.Ready}

// Reuse takes a working connection out of the pool, or returns nil.
func (d Dialer) Reuse(clientURL string) *Conn {
	if d.Pool == nil || (d.OnlyTLS && !member.UsesTLS(clientURL)) { // a step without a login may have connected there
		return nil
	}
	kept, _ := d.Pool.idle.LoadAndDelete(poolKey{clientURL, d.TLS.ServerName})
	c, _ := kept.(*Conn)
	if c != nil && !slices.Contains(workingStates, c.ActiveConnection().GetState()) {
		_ = c.Close()
		return nil
	}
	return c
}

// Release puts a connection into the pool. It closes the connection if there is no pool, or if its use has ended with an error.
func (d Dialer) Release(clientURL string, c *Conn, err error) {
	if d.Pool == nil || err != nil {
		_ = c.Close()
	} else if older, isReplaced := d.Pool.idle.Swap(poolKey{clientURL, d.TLS.ServerName}, c); isReplaced {
		_ = older.(*Conn).Close()
	}
}

// Close closes the connections in the pool.
func (p *Pool) Close() {
	for _, c := range p.idle.Range {
		_ = c.(*Conn).Close()
	}
}
