package remote

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"etcdops/discover/member"
)

// Metrics are the values on a member's page /metrics, by their names and labels as etcd prints them.
type Metrics map[string]float64

// Metrics gets a member's metrics, which needs no permissions. Unless id is 0, that member must answer.
func (d Dialer) Metrics(ctx context.Context, id member.MemberID, clientURL string) (Metrics, error) {
	answer, err := d.Get(ctx, clientURL, "/metrics")
	switch {
	case err != nil:
		return nil, Explain(nil, err)
	case answer.Status != http.StatusOK:
		return nil, fmt.Errorf("/metrics has status %d", answer.Status)
	}
	metrics := Metrics{}
	for line := range strings.Lines(string(answer.Body)) {
		if end := strings.LastIndexByte(line, ' '); end > 0 && strings.HasPrefix(line, "etcd_") {
			metrics[line[:end]], _ = strconv.ParseFloat(strings.TrimSpace(line[end:]), 64)
		}
	}
	if id != 0 && metrics[fmt.Sprintf(`etcd_server_id{server_id="%x"}`, uint64(id))] == 0 {
		return nil, ErrOtherMember
	}
	return metrics, nil
}

// Link reports whether the member with these metrics, from, is connected to another member, and how
// often it has lost the connection.
//
// A link that is up doesn't prove that from can reach the other member. It also comes up when the other
// member connects, and stays up until from's own attempt to connect has failed. That takes up to one second
// plus the election timeout (PeerDialTimeout in server/config/config.go).
func (m Metrics) Link(from, to member.MemberID) (isUp bool, losses int) {
	labels := fmt.Sprintf(`{Local="%x",Remote="%x"}`, uint64(from), uint64(to))
	return m["etcd_network_active_peers"+labels] > 0, int(m["etcd_network_disconnected_peers_total"+labels])
}
