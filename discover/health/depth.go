package health

import "slices"

// Depth says how much is asked. Each depth includes the lower depths. The zero value is no depth: evidence has it if
// nothing was collected, and the collector treats it as DepthStatus.
type Depth int

// The depths, from the lowest to the highest.
const (
	// DepthNear gets each member's status and one read, and is only good for choosing an endpoint: once a voter serves,
	// a member that hasn't accepted the connection gets NoConnection. No report has this depth.
	DepthNear Depth = iota + 1
	// DepthAnswers is like DepthNear, but waits for each member. No report has this depth.
	DepthAnswers
	// DepthStatus also gets the leader's links at most once a minute. All
	// machines may poll at this depth. A link that is down at this depth may work.
	DepthStatus
	// DepthLinks also gets the links and peer certificates of all members, unless they were read within five seconds.
	// The collector uses DepthHeartbeats instead if etcd reports a link between serving members as down, and while it
	// knows of a link that only that depth finds dead.
	DepthLinks
	// DepthFreshLinks is like DepthLinks, but always reads the links, because scripts act on the result.
	DepthFreshLinks
	// DepthHeartbeats also waits 3 to 15 s for the links' heartbeats, and for the links of a member
	// that has just started. If a member changes meanwhile, it starts over once.
	DepthHeartbeats
)

// depthTexts has the depths as they are written in JSON. These words differ from the constants' names, because a running
// agent of 2.0.0 sends and expects them on the control socket. Only MarshalText and UnmarshalText may use them.
var depthTexts = []string{DepthNear: "near", DepthAnswers: "answers", DepthStatus: "glance", DepthLinks: "look", DepthFreshLinks: "check", DepthHeartbeats: "listen"}

// MarshalText implements encoding.TextMarshaler. The zero value is "".
func (d Depth) MarshalText() ([]byte, error) { return []byte(depthTexts[d]), nil }

// UnmarshalText implements encoding.TextUnmarshaler. An unknown text is the zero value and no error, because it may be
// from a later release.
func (d *Depth) UnmarshalText(text []byte) error {
	*d = Depth(max(slices.Index(depthTexts, string(text)), 0))
	return nil
}
