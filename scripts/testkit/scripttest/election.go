package scripttest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/rogpeppe/go-internal/testscript"
	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const clusterIDHeader = "X-Etcd-Cluster-ID"

// identity is what a member says about itself at its peer URL.
type identity struct {
	ID         uint64
	Name       string
	ClientURLs []string // empty until the cluster has had a leader
	clusterID  string
}

// electFirstLeader makes a member of a new cluster campaign as soon as all members run. Otherwise,
// the cluster would be idle for up to two election timeouts.
func electFirstLeader(ts *testscript.TestScript, members []*member, candidate *member) {
	client := candidate.httpClient(ts, candidate.peerTLS(ts))
	for _, m := range members {
		eventually(func() bool { return m.identify(client).ID != 0 || find(ts, m.name).ended() })
	}
	// A member ignores the message until it has applied the initial member list.
	eventually(func() bool {
		self := candidate.identify(client)
		if self.ID == 0 || len(self.ClientURLs) > 0 {
			return true
		}
		ts.Check(candidate.campaign(client, self))
		return slices.ContainsFunc(members, func(m *member) bool { return find(ts, m.name).ended() })
	})
}

// identify returns the member's identity, or the zero value if it doesn't answer.
func (m *member) identify(client *http.Client) identity {
	res, err := client.Get(m.flag("--listen-peer-urls", m.url(2380)) + "/members")
	if err != nil {
		return identity{}
	}
	defer res.Body.Close()
	var all []identity
	_ = json.NewDecoder(res.Body).Decode(&all)
	for _, one := range all {
		if one.Name == m.flag("--name", m.name) {
			one.clusterID = res.Header.Get(clusterIDHeader)
			return one
		}
	}
	return identity{}
}

// campaign sends the member the raft message with which a leader hands over to it. The message is for
// the first term, so it has no effect once an election has begun.
func (m *member) campaign(client *http.Client, self identity) error {
	message, err := proto.Marshal(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: &self.ID, To: &self.ID, Term: new(uint64(1))})
	if err != nil {
		return err
	}
	req, err := http.NewRequest(http.MethodPost, m.flag("--listen-peer-urls", m.url(2380))+"/raft", bytes.NewReader(message))
	if err != nil {
		return err
	}
	req.Header.Set(clusterIDHeader, self.clusterID)
	req.Header.Set("X-Server-Version", version.Version)
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	return res.Body.Close()
}
