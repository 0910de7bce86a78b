package model

import (
	"bytes"
	"cmp"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// watcher is a watch of one key.
type watcher struct {
	key     []byte
	next    int64 // the first revision that hasn't been sent
	changed chan struct{}
}

func (w *watcher) notify(key []byte) {
	if bytes.Equal(key, w.key) && len(w.changed) == 0 {
		w.changed <- struct{}{}
	}
}

// Watch serves one watch on each stream. It refuses a range of keys, as etcd refuses the empty range of a probe.
func (s *services) Watch(stream pb.Watch_WatchServer) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	p, create := s.p, request.GetCreateRequest()
	w := &watcher{key: create.GetKey(), changed: make(chan struct{}, 1)}
	created := &pb.WatchResponse{Created: true, Canceled: len(create.GetRangeEnd()) > 0}
	p.update(func() {
		created.Header = p.header()
		w.next = max(2, cmp.Or(create.GetStartRevision(), created.Header.Revision+1))
		p.store.watchers[w] = true
		w.notify(w.key)
	})
	defer p.update(func() { delete(p.store.watchers, w) })
	for err = stream.Send(created); err == nil; {
		select {
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-w.changed:
		}
		if response := p.newEvents(w); len(response.Events) > 0 && !created.Canceled {
			err = stream.Send(response)
		}
	}
	return err
}

func (p *process) newEvents(w *watcher) *pb.WatchResponse {
	p.mu.Lock()
	defer p.mu.Unlock()
	response := &pb.WatchResponse{Header: p.header()}
	for ; w.next <= response.Header.Revision; w.next++ {
		if event := p.store.events[w.next-2]; bytes.Equal(event.Kv.Key, w.key) {
			response.Events = append(response.Events, event)
		}
	}
	return response
}
