package discover

import (
	"context"
	"slices"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/choice"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// witnesses returns the voters that confirm one of the answers: see choice.Witness.
func (a asker) witnesses(ctx context.Context, answers []choice.Answer) []choice.Witness {
	var found []choice.Witness
	var urls []string
	for _, answer := range answers {
		for _, clientURL := range witnessURLs(answer) {
			found = append(found, choice.Witness{Answer: answer})
			urls = append(urls, clientURL)
		}
	}

	var all sync.WaitGroup
	for n := range found {
		all.Go(func() { found[n] = a.confirm(ctx, found[n].Answer, urls[n]) })
	}
	all.Wait()
	return slices.DeleteFunc(found, func(w choice.Witness) bool { return w.Self.ID == 0 })
}

// witnessURLs returns the client URLs of the voter that has given an answer. If the list doesn't show which voter that
// is, as at an alias, witnessURLs returns the client URLs of all voters.
func witnessURLs(a choice.Answer) []string {
	if a.IsClient { // it may advertise a URL that only works on its own machine
		return []string{a.URL}
	}
	advertisers := slices.DeleteFunc(member.Voters(a.Members), func(m member.Member) bool { return !m.IsAt(a.URL) })
	if len(advertisers) > 0 {
		return member.ClientURLsOf(advertisers)
	}
	return member.ClientURLsOf(member.Voters(a.Members))
}

// confirm returns the voter at a client URL, if that voter is a witness for an answer. Otherwise, it returns the zero
// value. It uses one connection, because a load balancer would pass a second connection to another member.
func (a asker) confirm(ctx context.Context, answer choice.Answer, clientURL string) (none choice.Witness) {
	c, probed, err := a.config.Members.InteractiveDialer(answer.Members[0].ServerName).Probe(ctx, clientURL)
	if err != nil {
		return none
	}
	defer c.Close()

	ctx, cancel := context.WithTimeout(ctx, 2*probed.CallsLimit()) // with auth, each list needs another connection
	defer cancel()
	header, _ := remote.Header(ctx, c) // without a header, no voter matches
	self := slices.DeleteFunc(member.Voters(answer.Members), func(m member.Member) bool { return remote.CheckMember(header, m) != nil })
	givesList := func() bool {
		list, err := c.MemberList(ctx, clientv3.WithSerializable())
		if remote.IsDenied(err) {
			again := a.askOne(ctx, choice.Target{URL: urlOf(answer, self[0], clientURL), Access: answer.Access})
			return member.SameLists(again.Members, answer.Members)
		}
		return err == nil && member.SameLists(member.FromEtcd(answer.ClusterID, list.Members), answer.Members)
	}
	if len(self) != 1 || !givesList() {
		return none
	}

	// etcd checks the permission only after it has confirmed the quorum (Range in server/etcdserver/v3_server.go).
	_, err = c.Get(clientv3.WithRequireLeader(ctx), "health", clientv3.WithCountOnly())
	if (err != nil && !remote.IsDenied(err)) || !givesList() {
		return none
	}
	return choice.Witness{Answer: answer, Self: self[0], Mark: remote.MarkOf(header)}
}

// position replies to choice.ReadRevision.
func (a asker) position(ctx context.Context, answer choice.Answer) choice.Position {
	for _, clientURL := range witnessURLs(answer) {
		c, err := a.config.Members.InteractiveDialer(answer.ClientName()).Connect(ctx, clientURL)
		if err != nil {
			continue
		}
		header, _ := remote.Header(ctx, c) // without a header, no cluster matches
		_ = c.Close()
		if member.ClusterID(header.GetClusterId()) == answer.ClusterID {
			return choice.Position{Mark: remote.MarkOf(header), ClientURL: clientURL}
		}
	}
	return choice.Position{}
}

// urlOf returns where to ask the voter at a client URL in the same way as for an answer. An alias may lead to a
// member that replays its log, so the alias only counts if it has the voter's host and peer port.
func urlOf(a choice.Answer, voter member.Member, clientURL string) string {
	_, port := member.HostPort([]string{a.URL})
	_, peerPort := member.HostPort(voter.PeerURLs)
	isSameAddress := member.MachineOf(a.URL) == member.MachineOf(clientURL) && port == peerPort
	if a.IsClient || voter.IsAt(a.URL) || isSameAddress || len(voter.PeerURLs) == 0 {
		return a.URL
	}
	return voter.PeerURLs[0]
}
