package discover

import (
	"context"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// witness is a voter that has returned the same member list before and after it served a read. That proves that the
// list is up to date.
type witness struct {
	PeerAnswer
	self member.Member
}

// witnesses returns the voters that confirm one of the answers, and adds them to s.heard. Each costs a read that
// needs a quorum.
func (s *search) witnesses(ctx context.Context, answers []PeerAnswer) []witness {
	found := make([][]witness, len(answers))
	var all sync.WaitGroup
	for n, a := range answers {
		urls := a.witnessURLs()
		found[n] = make([]witness, len(urls))
		for i, clientURL := range urls {
			all.Go(func() { found[n][i] = witness{a, s.confirm(ctx, a, clientURL)} })
		}
	}
	all.Wait()
	confirmed := where(slices.Concat(found...), func(w witness) bool { return w.self.ID != 0 })
	s.heard = append(s.heard, confirmed...)
	return confirmed
}

// witnessURLs returns the client URLs of the voter that has given an answer. If the list doesn't show which voter that
// is, as at an alias, witnessURLs returns the client URLs of all voters.
func (a *PeerAnswer) witnessURLs() []string {
	if a.isClient { // it may advertise a URL that only works on its own machine
		return []string{a.URL}
	}
	if advertisers := where(votersOf(a.list), func(m member.Member) bool { return m.IsAt(a.URL) }); len(advertisers) > 0 {
		return clientURLsOf(advertisers)
	}
	return clientURLsOf(votersOf(a.list))
}

// confirm returns the voter at a client URL, if that voter is a witness for an answer. Otherwise, it returns the zero
// value. It uses one connection, because a load balancer would pass a second connection to another member.
func (s *search) confirm(ctx context.Context, a PeerAnswer, clientURL string) (none member.Member) {
	c, probed, err := s.config.Members.InteractiveDialer(a.list[0].ServerName).Probe(ctx, clientURL)
	if err != nil {
		return none
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(ctx, 2*probed.CallsLimit()) // with auth, each list needs another connection
	defer cancel()
	header, _ := remote.Header(ctx, c) // without a header, no voter matches
	self := where(votersOf(a.list), func(m member.Member) bool { return remote.CheckMember(header, m) == nil })
	givesList := func() bool {
		answer, err := c.MemberList(ctx, clientv3.WithSerializable())
		if remote.IsDenied(err) {
			return sameMembers(s.askOne(ctx, a.urlOf(self[0], clientURL), a.access).list, a.list)
		}
		return err == nil && sameMembers(member.FromEtcd(a.ClusterID, answer.Members), a.list)
	}
	if len(self) != 1 || !givesList() {
		return none
	}

	// etcd checks the permission only after it has confirmed the quorum (Range in server/etcdserver/v3_server.go).
	_, err = c.Get(clientv3.WithRequireLeader(ctx), "health", clientv3.WithCountOnly())
	if (err != nil && !remote.IsDenied(err)) || !givesList() {
		return none
	}
	return self[0]
}

// urlOf returns where to ask the voter at a client URL in the same way as for this answer. An alias may lead to a
// member that replays its log, so the alias only counts if it has the voter's host and peer port.
func (a *PeerAnswer) urlOf(voter member.Member, clientURL string) string {
	_, port := member.HostPort([]string{a.URL})
	_, peerPort := member.HostPort(voter.PeerURLs)
	isSameAddress := machineOf(a.URL) == machineOf(clientURL) && port == peerPort
	if a.isClient || voter.IsAt(a.URL) || isSameAddress || len(voter.PeerURLs) == 0 {
		return a.URL
	}
	return voter.PeerURLs[0]
}
