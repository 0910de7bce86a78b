package discover

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/discover/choice"
	"etcdops/discover/dial"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// membersTimeout is the time limit of one peer's response, including the time to connect (etcd 3.5,
// etcdserver/cluster_util.go).
const membersTimeout = 10 * time.Second

// asker asks members for their lists.
type asker struct {
	config  Config
	isKnown bool // see listMembers
}

// askAtOnce returns an answer for each target.
func (a asker) askAtOnce(ctx context.Context, targets []choice.Target) []choice.Answer {
	answers := make([]choice.Answer, len(targets))
	var all sync.WaitGroup
	for n, target := range targets {
		all.Go(func() { answers[n] = a.askOne(ctx, target) })
	}
	all.Wait()
	return answers
}

// askOne asks one URL for the member list.
func (a asker) askOne(ctx context.Context, target choice.Target) choice.Answer {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	start := time.Now()
	answer := choice.Answer{Target: target}

	var response remote.Response
	if target.IsClient {
		answer.ClusterID, answer.Members, response, answer.Err = listMembers(ctx, &a.config.Members, target.URL, target.ServerName, a.isKnown)
		for i := range answer.Members {
			answer.Members[i].ServerName = target.ServerName
		}
	} else {
		dialer := remote.Dialer{TLS: remote.ForName(a.config.PeerTLS, target.ServerName), DialTimeout: a.config.DialTimeout}
		if response, answer.Err = getPeer(ctx, dialer, target.URL, "/members"); answer.Err == nil {
			answer.ClusterID, answer.Members, answer.Err = decodeMembers(response.Header, response.Body)
		}
	}

	if err := a.locateStock(ctx, target, answer.Members); err != nil {
		answer.ClusterID, answer.Members, answer.Err = 0, nil, err
	}

	answer.IsHidden = answer.Err == nil && len(answer.Members) == 0
	answer.IsNotNear = errors.Is(answer.Err, dial.ErrNotNear)
	answer.IsUnexpected = a.config.Expected != nil && a.config.Expected.WhyNot(target.URL, answer.Members) != nil
	answer.Certificate = describeCertificate(response.Certificate)
	answer.Took = member.Milliseconds(time.Since(start))
	return answer
}

func describeCertificate(c *x509.Certificate) *member.Certificate {
	if c == nil {
		return nil
	}
	names := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	return &member.Certificate{Subject: remote.Excerpt(c.Subject.String()), Names: names, Issuer: remote.Excerpt(c.Issuer.String()), NotAfter: c.NotAfter}
}

// getPeer gets a path from a peer URL. Any status except 200 is an error.
func getPeer(ctx context.Context, d remote.Dialer, peerURL, path string) (remote.Response, error) {
	answer, err := d.Get(ctx, peerURL, path)
	if err != nil || answer.Status == http.StatusOK {
		return answer, err
	}
	err = fmt.Errorf("responded with status %d", answer.Status)
	switch {
	case answer.Status >= 300 && answer.Status < 400:
		err = fmt.Errorf("%w: redirects from peers are not followed", err)
	case answer.Status == http.StatusNotFound:
		err = prose.AlsoWrap(fmt.Errorf("%w: is this a client port? If so, use --endpoints", err), ErrOtherPort)
	}
	return answer, err
}

const clusterIDHeader = "X-Etcd-Cluster-Id"

// decodeMembers parses a peer's response to GET /members. In etcd 2 to 3.7 it is a JSON array with
// the fields of etcdserverpb.Member, but the field names are capitalised differently. The cluster
// ID is in the header X-Etcd-Cluster-Id, in hex (server/etcdserver/api/etcdhttp/peer.go).
func decodeMembers(header http.Header, body []byte) (member.ClusterID, []member.Member, error) {
	rawID := header.Get(clusterIDHeader)
	id, err := strconv.ParseUint(rawID, 16, 64)
	switch {
	case rawID == "":
		return 0, nil, errors.New("response without X-Etcd-Cluster-Id: this is not the peer port of an etcd member")
	case err != nil:
		return 0, nil, fmt.Errorf("response with a bad X-Etcd-Cluster-Id %.20q", rawID)
	case id == 0:
		return 0, nil, errors.New("the peer is not in a cluster yet (its X-Etcd-Cluster-Id is 0)")
	}

	var list []*etcdserverpb.Member
	if json.Unmarshal(body, &list) != nil || len(list) == 0 {
		return 0, nil, errors.New("response is not a list of members")
	}
	return member.ClusterID(id), member.FromEtcd(member.ClusterID(id), list), nil
}
