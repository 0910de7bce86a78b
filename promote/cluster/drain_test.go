package cluster

import (
	"context"
	"testing"
	"time"
)

// On a busy machine, etcd may end the connection before Wait begins. The proxy answers at the same address by then.
func TestDrainSeesEarlyStop(t *testing.T) {
	private, public := newFakeVoter(t), newFakeVoter(t)
	d, err := (&Cluster{ID: fakeCluster}).OpenDrain(t.Context(), []string{private.url, public.url})
	if err != nil {
		t.Fatal(err)
	}
	defer d.End()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	public.conns.cut()
	for range 3 { // the first call finds the connection closed, and the others would use a new one
		if _, err := d.open[1].client.Status(ctx, public.url); err == nil {
			t.Fatal("the drain has connected again")
		}
	}
	if err := d.Wait(ctx, func(string) {}); err != nil {
		t.Fatal(err)
	}
}
