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

// SurveyCertificates finds the cluster, and connects to the members, except the one with the ID
// own, which may be 0. It returns early if isEnough accepts the answers so far. It needs no quorum, and changes nothing,
// not even f.
func (f *Follower) SurveyCertificates(ctx context.Context, own member.MemberID, isEnough func(Survey) bool) (survey Survey) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	config := f.Sources()
	list := firstList(ctx, config, f.own.Load()) // without a list, there are no answers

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
// start must not wait for them, and knows its cluster, so any list from the members that it has joined will do.
func firstList(ctx context.Context, config Config, own *ownMember) member.List {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	config.BootstrapWait = -1
	once := NewFollower(config)
	once.own.Store(own)
	once.StopWriting()

	own = cmp.Or(own, new(ownMember))
	config.PeerTLS = cmp.Or(own.peerTLS, config.PeerTLS)
	lists := make(chan member.List, 1+len(own.others))
	go func() {
		list, _ := once.Refresh(ctx)
		lists <- list
	}()
	for _, peerURL := range own.others {
		go func() {
			if answer := (asker{config: config}).askOne(ctx, choice.Target{URL: peerURL}); answer.Err == nil && answer.ClusterID == config.ClusterID {
				lists <- member.List{Members: answer.Members}
			}
		}()
	}
	return <-lists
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
