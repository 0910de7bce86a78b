package discover

import (
	"context"
	"slices"
	"time"

	"etcdops/discover/member"
)

// surveyTimeout limits SurveyCertificates, which delays a start while members are silent.
const surveyTimeout = 5 * time.Second

// Survey reports whether the members ask for a certificate at their client URLs.
type Survey struct {
	IsAsked  bool // at least one URL asks for one; the other fields are then incomplete
	NotAsked int  // the number of URLs that ask for none
	Silent   int  // the number of URLs at which that couldn't be seen
}

// SurveyCertificates finds the cluster as a first Refresh does, and connects to the members, except the one with the ID
// own, which may be 0. It needs no quorum, and changes nothing, not even f.
func (f *Follower) SurveyCertificates(ctx context.Context, own member.MemberID) (survey Survey) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	config := f.Sources()
	config.BootstrapWait = -1
	once := NewFollower(config)
	once.own.Store(f.own.Load())
	once.StopWriting()
	list, _ := once.Refresh(ctx) // without a list, there are no answers

	answers, asked := make(chan Survey), 0
	for _, m := range slices.Concat(list.Members, list.Fallbacks) {
		if own != 0 && m.ID == own {
			continue
		}
		for _, clientURL := range m.OwnURLs(list.Members) {
			asked++
			go func() { answers <- config.surveyAt(ctx, clientURL, m.ServerName) }()
		}
	}

	for range asked {
		one := <-answers
		survey = Survey{survey.IsAsked || one.IsAsked, survey.NotAsked + one.NotAsked, survey.Silent + one.Silent}
		if survey.IsAsked {
			cancel()
		}
	}
	return survey
}

// surveyAt returns the survey of one URL.
func (c Config) surveyAt(ctx context.Context, clientURL, serverName string) Survey {
	if !member.UsesTLS(clientURL) {
		return Survey{NotAsked: 1}
	}
	dialer := c.Members.InteractiveDialer(serverName)
	dialer.TLS.ClientSessionCache = nil // a member asks for no certificate in a resumed session
	switch answer, _ := dialer.Get(ctx, clientURL, "/version"); {
	case answer.WantsCertificate:
		return Survey{IsAsked: true}
	case !answer.IsConnected:
		return Survey{Silent: 1}
	}
	return Survey{NotAsked: 1}
}
