package admin

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func TestStatsHaveTheLabelsOfTheMetrics(t *testing.T) {
	stats := Stats{Open: []Count{{"watch", 1}}, Connections: []Count{{"http2", 2}}, Refreshes: []Count{{"ok", 3}}, Retries: []Count{{"dial", 4}}}
	text, err := json.Marshal(Report{Stats: stats})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"open_requests":[{"kind":"watch","reason":"watch","count":1}]`,
		`"client_connections":[{"protocol":"http2","reason":"http2","count":2}]`,
		`"refreshes":[{"result":"ok","reason":"ok","count":3}]`,
		`"retries":[{"reason":"dial","count":4}]`,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s is missing in %s", want, text)
		}
	}
	var read Report
	if err := json.Unmarshal(text, &read); err != nil || !reflect.DeepEqual(read.Stats.Open, stats.Open) {
		t.Errorf("a command reads %+v, %v", read.Stats, err)
	}
}
