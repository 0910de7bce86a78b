package sim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// In each history, one client writes the value "a", and then reads.
func TestViolations(t *testing.T) {
	stored, unknown := Call{isStored: true, revision: 2}, Call{Err: errors.New("outcome unknown")}
	fresh, stale, staleLocal := Call{op: get, read: "a", revision: 2}, Call{op: get, revision: 2}, Call{op: getLocal, revision: 1}
	for name, test := range map[string]struct {
		write, read Call
		applied     int
		faults      []*Fault
		want        string
	}{
		"correct":               {stored, fresh, 1, nil, ""},
		"unknown and applied":   {unknown, fresh, 1, nil, ""},
		"applied late":          {unknown, stale, 1, nil, ""},
		"applied twice":         {unknown, fresh, 2, nil, "applied 2 times"},
		"lost":                  {stored, stale, 0, nil, "wasn't applied"},
		"false promise":         {Call{Err: errors.New("the write was not sent")}, fresh, 1, nil, "told otherwise"},
		"stale":                 {stored, stale, 1, nil, "isn't linearizable"},
		"invented":              {unknown, fresh, 0, nil, "isn't linearizable"},
		"chosen move":           {stored, staleLocal, 1, []*Fault{{isHarmless: true}}, "its own write"},
		"forced move":           {stored, staleLocal, 1, []*Fault{{}}, ""},
		"long after a failover": {stored, staleLocal, 1, []*Fault{{ended: time.Time{}.Add(-minute)}}, "its own write"},
	} {
		write, read, c := &test.write, &test.read, &Client{API: GRPC}
		write.client, write.op, write.value, write.start, write.end = c, put, "a", 1, 2
		read.client, read.after, read.start, read.end = c, write, 3, 4
		var events []*mvccpb.Event
		for range test.applied {
			events = append(events, &mvccpb.Event{Kv: &mvccpb.KeyValue{Value: []byte("a")}})
		}
		got := strings.Join(violations([]*Call{write, read}, events, test.faults), "\n")
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
