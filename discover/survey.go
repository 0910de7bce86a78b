package discover

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"etcdops/discover/access"
	"etcdops/discover/choice"
	"etcdops/discover/member"
)

// surveyTimeout limits SurveyCertificates, which delays a start while members are silent.
const surveyTimeout = 5 * time.Second

// Survey reports whether the members ask for a certificate at their client URLs.
type Survey struct {
	access.Answers
	HasAnswer bool // something has answered, if only a learner or a fallback
}

// SurveyCertificates finds the cluster, and connects to the members. It returns early if isEnough accepts the answers so
// far. It needs no quorum, and changes nothing, not even f. A member passes its own ID, which isn't asked, and the peer URLs
// that it knows. A proxy passes neither.
func (f *Follower) SurveyCertificates(ctx context.Context, own member.MemberID, peerURLs []string, isEnough func(Survey) bool) (survey Survey) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	config := f.Sources()
	list := firstList(ctx, config, f.own.Load(), peerURLs) // without a list, there are no answers

	var mu sync.Mutex
	var all sync.WaitGroup
	answers := map[string]urlAnswer{}
	for _, m := range slices.Concat(list.Members, list.Fallbacks) {
		if own != 0 && m.ID == own {
			continue
		}
		for _, clientURL := range m.OwnURLs(list.Members) {
			all.Go(func() {
				answer := config.surveyAt(ctx, clientURL, m.ServerName, own != 0)
				mu.Lock()
				defer mu.Unlock()
				answers[clientURL] = max(answers[clientURL], answer) // members may share a URL
				survey = sumUp(list.Members, own, answers)
				if isEnough(survey) {
					cancel()
				}
			})
		}
	}
	all.Wait()
	return survey
}

// firstList finds the cluster as a first Refresh does, which waits for silent members to choose the newest list. A member's
// start must not wait for them, and knows its cluster, so any list from one of its peers will do.
func firstList(ctx context.Context, config Config, own *ownMember, peerURLs []string) member.List {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	config.BootstrapWait = -1
	once := NewFollower(config)
	once.own.Store(own)
	once.StopWriting()
	lists := make(chan member.List, 1+len(peerURLs))
	go func() {
		list, _ := once.Refresh(ctx)
		lists <- list
	}()

	peers := asker{config: config}
	peers.config.PeerTLS = cmp.Or(cmp.Or(own, new(ownMember)).peerTLS, config.PeerTLS)
	for _, peerURL := range peerURLs {
		go func() {
			answer := peers.askOne(ctx, choice.Target{URL: peerURL})
			if answer.ClusterID != config.ClusterID {
				answer.Members = nil
			}
			lists <- member.List{Members: answer.Members, Fallbacks: []member.Member{{ClientURLs: config.Endpoints}}}
		}()
	}

	for range cap(lists) {
		if list := <-lists; len(list.Members) > 0 {
			return list
		}
	}
	return member.List{}
}

// sumUp returns the survey for the answers at each URL so far.
func sumUp(members []member.Member, own member.MemberID, answers map[string]urlAnswer) (s Survey) {
	for _, answer := range answers {
		s.IsAsked = s.IsAsked || answer == asksForOne
		s.HasAnswer = s.HasAnswer || answer != silent
	}
	for _, m := range members {
		has := func(answer urlAnswer) bool {
			return slices.ContainsFunc(m.OwnURLs(members), func(raw string) bool { return answers[raw] == answer })
		}
		if !m.IsLearner && (own == 0 || m.ID != own) {
			s.AddVoter(has(asksForOne), has(silent), has(asksForNone))
		}
	}
	return s
}

// urlAnswer is whether a member asks for a certificate at one URL.
type urlAnswer uint8

const (
	silent urlAnswer = iota // that couldn't be seen
	asksForNone
	asksForOne
)

// surveyAt asks at one URL. A member has the data whether or not it trusts the certificate there. A proxy that doesn't
// trust it lets nobody in, and has to report that problem instead.
func (c Config) surveyAt(ctx context.Context, clientURL, serverName string, isMember bool) urlAnswer {
	if !member.UsesTLS(clientURL) {
		return asksForNone
	}
	dialer := c.Members.InteractiveDialer(serverName)
	dialer.TLS.ClientSessionCache = nil // a member asks for no certificate in a resumed session
	switch answer, _ := dialer.Get(ctx, clientURL, "/version"); {
	case answer.WantsCertificate, isMember && dialer.WantsCertificate(ctx, clientURL, answer):
		return asksForOne
	case !answer.IsConnected:
		return silent
	}
	return asksForNone
}
