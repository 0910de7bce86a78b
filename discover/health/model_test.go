package health

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// world is the truth about a cluster. Sets of members are bit masks. It shares no code with the judge.
type world struct {
	voters, size                 int // the members from voters on are learners
	leader                       int // -1 = none
	dead, expired, wrongData     uint
	blocked                      [7]uint // for each member, those to which it can't connect
	hidesLinks, hidesCertificate uint
	unsure, deaf                 uint // these show their dead links as unconfirmed, or several links as silent
	isFull                       bool
}

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // the random clusters make much garbage, and the live heap is small
	m.Run()
}

func has(set uint, n int) bool { return set>>n&1 == 1 }

func randomWorld(r *rand.Rand) world {
	w := world{voters: 3 + 2*r.IntN(2), leader: -1}
	w.size = w.voters + r.IntN(3)
	for range r.IntN(6) {
		a, b := r.IntN(w.size), r.IntN(w.size)
		switch r.IntN(11) {
		case 0:
			w.dead |= 1 << a
		case 1:
			w.expired |= 1 << a
		case 2:
			w.wrongData = 1 << a
		case 3:
			w.hidesLinks |= 1 << a
		case 4:
			w.hidesCertificate |= 1 << a
		case 6:
			w.unsure |= 1 << a
		case 7:
			w.deaf |= 1 << a
		case 8:
			w.isFull = true
		case 5:
			w.blocked[a] |= 1 << b
		default:
			w.blocked[a] |= 1 << b
			w.blocked[b] |= 1 << a
		}
	}
	for _, candidate := range r.Perm(w.voters) {
		followers := 0
		for n := range w.voters {
			if w.talk(candidate, n) {
				followers++
			}
		}
		if 2*followers > w.voters {
			w.leader = candidate
		}
	}
	return w
}

// talk reports whether two members exchange messages now. One of them has to have connected to the other.
func (w world) talk(a, b int) bool {
	return !has(w.dead, a) && !has(w.dead, b) && (a == b || !has(w.blocked[a], b) || !has(w.blocked[b], a))
}

func (w world) serves(n int) bool { return w.leader >= 0 && w.talk(w.leader, n) }

// canElect reports whether a majority of the voters, without those that are out, could all connect to each other.
func (w world) canElect(out uint) bool {
	for set := range uint(1) << w.voters {
		isClosed := set&(out|w.dead|w.wrongData) == 0 && 2*bits.OnesCount(set) > w.voters
		for n := range w.voters {
			isClosed = isClosed && (!has(set, n) || w.blocked[n]&set&^(1<<n) == 0)
		}
		if isClosed {
			return true
		}
	}
	return false
}

// canLose reports whether a leader could be elected after the loss of any count voters.
func (w world) canLose(count int) bool {
	for lost := range uint(1) << w.voters {
		if bits.OnesCount(lost) == count && !w.canElect(lost|w.expired) {
			return false
		}
	}
	return true
}

// isPlain reports whether all evidence can be had, and each running member has a leader.
func (w world) isPlain() bool {
	for n := range w.size {
		if !has(w.dead, n) && !w.serves(n) {
			return false
		}
	}
	return w.hidesLinks|w.hidesCertificate|w.deaf == 0
}

// evidence returns what the members show of the world.
func (w world) evidence() Evidence {
	e := Evidence{At: now, Depth: DepthHeartbeats}
	for n := range w.size {
		m := Row{ID: member.MemberID(n + 1), Name: fmt.Sprint("m", n+1), Role: RoleVoter, PeerURLs: []string{"https://m:2380"}}
		if n >= w.voters {
			m.Role = RoleLearner
		}
		switch {
		case has(w.dead, n):
			m.Status, m.Problem = member.Unreachable, Stopped
		case w.serves(n):
			m.Status, m.Serves, m.Leader, m.LeaderID = member.Healthy, true, n == w.leader, member.MemberID(w.leader+1)
		default:
			m.Status, m.Problem = member.Unhealthy, NoLeader
		}
		if m.Answers() && w.isFull {
			m.Status, m.Alarms = member.Unhealthy, []remote.Alarm{{Kind: remote.AlarmNoSpace, Member: 1}}
		}
		if m.Serves && has(w.wrongData, n) {
			m.Problem = DataDiffers
		}
		if m.Answers() && !has(w.hidesCertificate, n) {
			m.PeerCertificate = &Certificate{NotAfter: now.Add(time.Hour)}
			if has(w.expired, n) {
				m.PeerCertificate.NotAfter = now.Add(-time.Hour)
			}
		}
		for to := range w.size {
			link := Link{member.MemberID(to + 1), LinkUp}
			switch isDead := has(w.blocked[n]|w.dead, to); {
			case has(w.deaf, n) && w.blocked[n]&^(1<<n) != 0 && to != w.leader && n != w.leader:
				link.State = LinkSilent
			case isDead && has(w.unsure, n):
				link.State = LinkUnconfirmed
			case isDead:
				link.State = LinkDown
			}
			if to != n && m.Answers() && !has(w.hidesLinks, n) {
				m.Links = append(m.Links, link)
			}
		}
		e.Members = append(e.Members, m)
	}
	return e
}

// asChecked returns the world without the faults that an answer says it hasn't checked.
func (w world) asChecked(gaps []Unchecked) world {
	for _, gap := range gaps {
		for n := range w.size {
			switch {
			case !slices.Contains(gap.Names, fmt.Sprint("m", n+1)):
			case gap.Code == NoMetrics:
				w.blocked[n] = 0
			case gap.Code == PeerPortClosed:
				w.expired &^= 1 << n
			}
		}
	}
	return w
}

// Each claim holds in the model, apart from what it says wasn't checked. With all evidence, the judge is also no
// stricter than the model.
func TestJudgeAgreesWithModel(t *testing.T) {
	answers := map[bool]int{}
	seeds := 4000
	if testing.Short() {
		seeds = 200
	}
	for seed := range uint64(seeds) {
		w := randomWorld(rand.New(rand.NewPCG(seed, 0)))
		v := Judge(w.evidence())
		fail := func(claim any) { t.Fatalf("seed %d: %+v\nclaim: %+v", seed, w, claim) }

		checked := w.asChecked(v.Unchecked)
		isFlawless := checked.dead|checked.wrongData|checked.expired == 0 && checked.canLose(w.voters/2)
		if v.Writes() != (w.leader >= 0 && !w.isFull) || v.State == Good && !isFlawless ||
			v.Survives > 0 && !checked.canLose(v.Survives) || w.isPlain() && !w.isFull && w.canLose(v.Survives+1) {
			fail(v)
		}
		for n, m := range v.Members {
			stop := v.MayStop(m)
			checked, isRepair := w.asChecked(stop.Unchecked), w.serves(n) && has(w.wrongData, n)
			if isRepair {
				checked.expired = 0
			}
			goesOn := n >= w.voters || checked.canElect(1<<n|checked.expired)
			comesBack := !w.serves(n) || !has(checked.expired, n) && !has(checked.expired, w.leader)
			if stop.MayStop && (!goesOn || !comesBack) || !stop.MayStop && w.isPlain() && goesOn && checked.expired == 0 {
				fail(stop)
			}
			answers[stop.MayStop]++

			// A demotion or replacement must leave a cluster that can elect a leader.
			checked = w.asChecked(v.Unchecked)
			if n < w.voters && len(v.AgainstChange(m.ID)) == 0 && (w.isFull || !checked.canElect(1<<n)) {
				fail(m.Name + " may leave")
			}
		}
	}
	if min(answers[true], answers[false]) < seeds/2 {
		t.Errorf("the clusters are too alike: %v", answers)
	}
}
