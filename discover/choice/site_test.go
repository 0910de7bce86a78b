package choice

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"etcdops/discover/member"
)

// site plays the lines of a situation, and replies to the questions of Choose. Each letter is a machine with its
// member, and a capital is a new member on that machine. Nothing is slow here, so targets answer in the order in which
// they are asked.
type site struct {
	t        *testing.T
	machines map[string]machine
	known    Known
	registry Fact // the reply to ReadSource
	file     File
	flags    string // the sources for which the file was written
	asked    []string
	turn     int // how many targets of an AskInTurn have answered
}

// machine is the state of an etcd. The zero value is off.
type machine struct {
	cluster                           member.ClusterID
	list                              []member.Member
	hasQuorum, hasAuth, hasNoPeerPort bool
	isUnexpected, isFar               bool
	opensLate                         bool  // its client port is too late for ReadRevision, but not for FindWitnesses
	revision                          int64 // 0 = someKeys
}

// someKeys is the revision of a machine about which a situation says nothing.
const someKeys = 10

// lines has all that a situation can say. Each function gets the groups of its pattern.
var lines = map[string]func(s *site, args ...string){
	// The settings. Sources are given in their order of precedence.
	`--discovery names (.*)`:          func(s *site, a ...string) { s.setRegistry("", peerURLs(a[0])) },
	`--discovery is (.*)`:             func(s *site, a ...string) { s.setRegistry(SourceCode(a[0]), nil) },
	`--initial-cluster (.*)`:          func(s *site, a ...string) { s.add(Source{Name: "initial-cluster", Kind: Static, URLs: peerURLs(a[0])}) },
	`--endpoints (.*)`:                func(s *site, a ...string) { s.add(endpoints(Static, clientURLs(a[0]))) },
	`ETCD_ENDPOINTS (.*)`:             func(s *site, a ...string) { s.add(endpoints(LastResort, clientURLs(a[0]))) },
	`no flags, and localhost is (\w)`: func(s *site, a ...string) { s.add(Source{Name: "default", Kind: Default, URLs: peerURLs(a[0])}) },
	`--cluster-id (\d)`:               func(s *site, a ...string) { s.known.Pin = Pin{ID: clusterID(a[0]), Basis: Chosen} },
	`--strict-sources`:                func(s *site, _ ...string) { s.known.Strict = true },
	`only --data-dir`:                 func(s *site, _ ...string) { s.known.PreferFile = true; s.add(Source{Name: "default", Kind: Default}) },
	`--cluster-id any`:                func(s *site, _ ...string) { s.known.AnyCluster = true },
	`this machine's member is (\w)`:   func(s *site, a ...string) { s.known.OwnURLs = peerURLs(a[0]) },

	// The command.
	`the operator (only looks|checks)`: func(s *site, a ...string) { s.known.IsQuick = a[0] == "only looks" },
	`all URLs are asked`:               func(s *site, _ ...string) { s.known.AskAll = true },

	// The proxy.
	`the proxy restarts`:                     func(s *site, _ ...string) { s.known.Memory, s.known.Past = Memory{}, member.Past{} },
	`the proxy pings (.*)`:                   func(s *site, a ...string) { s.ping(a[0]) },
	`the proxy restarts with other flags:`:   func(s *site, _ ...string) { s.known = Known{} },
	`an earlier release has saved that list`: func(s *site, _ ...string) { s.file.Pin.Basis = Unrecorded },
	`etcd's own proxy has saved (.*)`: func(s *site, a ...string) {
		s.file = File{State: FromEtcd, List: member.List{PeerURLs: peerURLs(a[0])}, Source: Source{Name: "file", Kind: Saved, URLs: peerURLs(a[0])}}
	},

	// The machines. They belong to cluster 1, unless the line names another one. The first two lines replace all
	// that was said about their machines, so "a b c serve" and then "a serves" leaves b and c with the list of three.
	`([\w ]+) serves?(?: as cluster (\d))?`: func(s *site, a ...string) {
		s.change(a[0], func(m *machine) { *m = machine{cluster: clusterID(a[1]), list: listOf(a[0]), hasQuorum: true} })
	},
	`([\w ]+) lists? ([\w ]+), without a quorum`: func(s *site, a ...string) {
		s.change(a[0], func(m *machine) { *m = machine{cluster: 1, list: listOf(a[1])} })
	},
	`(\w) replays its log`: func(s *site, a ...string) {
		s.change(a[0], func(m *machine) { m.list, m.hasQuorum = listOf(a[0]), false; m.list[0].ClientURLs = nil })
	},
	`([\w ]+) (?:is|are) off`:                func(s *site, a ...string) { s.change(a[0], func(m *machine) { *m = machine{} }) },
	`([\w ]+) (?:is|are) far away`:           func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.isFar = true }) },
	`([\w ]+) ha(?:s|ve) no quorum`:          func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.hasQuorum = false }) },
	`([\w ]+) ha(?:s|ve) auth`:               func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.hasAuth = true }) },
	`([\w ]+) ha(?:s|ve) never stored a key`: func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.revision = member.EmptyRevision }) },
	`([\w ]+) ha(?:s|ve) a higher revision`:  func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.revision = 2 * someKeys }) },
	`([\w ]+) ha(?:s|ve) a lower revision`:   func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.revision = someKeys / 2 }) },
	`([\w ]+) ha(?:s|ve) revision (\d+)`: func(s *site, a ...string) {
		s.change(a[0], func(m *machine) { m.revision, _ = strconv.ParseInt(a[1], 10, 64) })
	},
	`the client port of (\w) opens late`:      func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.opensLate = true }) },
	`the peer port of ([\w ]+) is closed`:     func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.hasNoPeerPort = true }) },
	`(\w) doesn't match the settings`:         func(s *site, a ...string) { s.change(a[0], func(m *machine) { m.isUnexpected = true }) },
	`that has asked (.*)`:                     func(s *site, a ...string) { s.expect(strings.Join(s.asked, ", "), a[0]) },
	`([a-z ]+?)(?: cluster (\d))? gives (.*)`: (*site).search,
}

// situation is a test with a line for each step.
type situation struct{ name, steps string }

func playAll(t *testing.T, situations []situation) {
	for _, test := range situations {
		t.Run(test.name, func(t *testing.T) { (&site{t: t, machines: map[string]machine{}}).play(test.steps) })
	}
}

func (s *site) play(steps string) {
	for line := range strings.Lines(strings.TrimSpace(steps)) {
		line = strings.TrimSpace(line)
		s.t.Log(line)
		isKnown := false
		for pattern, do := range lines {
			if groups := regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(line); groups != nil {
				isKnown = true
				do(s, groups[1:]...)
			}
		}
		if !isKnown {
			s.t.Fatal("site_test.go doesn't know this line")
		}
	}
}

func (s *site) expect(got, want string) {
	if got != want {
		s.t.Fatalf("got: %s", got)
	}
}

func (s *site) add(source Source) {
	s.known.Sources = append(s.known.Sources, source)
	if source.Kind == Static && source.IsClient { // --endpoints are given, whichever source is used
		for n := range s.known.Sources {
			s.known.Sources[n].Given = source.URLs
		}
	}
}

func (s *site) setRegistry(code SourceCode, urls []string) {
	s.add(Source{Name: "discovery", Kind: LookedUp})
	s.registry = Fact{Source: Source{Name: "discovery", Kind: LookedUp, URLs: urls}, SourceCode: code}
}

func (s *site) change(machines string, edit func(*machine)) {
	for _, name := range strings.Fields(strings.ToLower(machines)) {
		m := s.machines[name]
		edit(&m)
		s.machines[name] = m
	}
}

func endpoints(kind SourceKind, urls []string) Source {
	return Source{Name: "endpoints", Kind: kind, URLs: urls, Access: Access{IsClient: true}, Given: urls, Assumed: urls}
}

func clusterID(digit string) member.ClusterID {
	id, _ := strconv.Atoi(cmp.Or(digit, "1"))
	return member.ClusterID(id)
}

func urlsAt(port, machines string) (urls []string) {
	for _, name := range strings.Fields(machines) {
		urls = append(urls, "http://"+strings.ToLower(name)+":"+port)
	}
	return urls
}

func peerURLs(machines string) []string   { return urlsAt("2380", machines) }
func clientURLs(machines string) []string { return urlsAt("2379", machines) }

func listOf(machines string) (list []member.Member) {
	for _, name := range strings.Fields(machines) {
		list = append(list, member.Member{ID: member.MemberID(name[0]), Name: name, PeerURLs: peerURLs(name), ClientURLs: clientURLs(name)})
	}
	return list
}

// search runs the loop of package discover. The arguments are a Purpose, Known.Accepted and the expected result.
func (s *site) search(args ...string) {
	known := s.known
	known.Purpose, known.Accepted = Purpose(args[0]), clusterID(args[1])
	isCommand := known.Purpose == Resolve || known.Purpose == Compare
	if isCommand {
		known.Memory = Memory{Pin: Pin{ID: known.Pin.ID}}
	}

	s.asked = nil
	var facts []Fact
	for {
		before := fmt.Sprint(known, facts)
		choice, question := Choose(known, facts)
		if fmt.Sprint(known, facts) != before {
			s.t.Fatal("Choose has changed its arguments")
		}
		if question != nil {
			facts = append(facts, s.reply(*question, question.AsUser || known.Purpose == LogIn))
			continue
		}

		s.expect(describe(choice), args[2])
		if slices.Contains([]Purpose{Refresh, RefreshAll, Accept}, known.Purpose) {
			s.keep(choice, known.Purpose)
		}
		return
	}
}

// keep remembers a choice, and writes the cluster file.
func (s *site) keep(choice Choice, purpose Purpose) {
	s.known.Memory = choice.Next
	if s.known.Past.ClusterID == 0 {
		s.known.Past = s.file.Past
	}
	for _, fork := range choice.Forks {
		s.known.Past = s.known.Past.With(fork)
	}
	if choice.Failure.Code != "" {
		s.file.Past = s.known.Past
		return
	}
	if purpose == Accept {
		s.known.Past = member.Past{}
	}
	s.known.Past = s.known.Past.For(choice.Next.List)
	saved := Source{Name: "file", Kind: Saved, URLs: choice.Next.List.PeerURLs, Given: choice.Next.Given}
	if choice.Next.Access.IsClient {
		saved.IsClient, saved.Assumed = true, choice.ClientURLs
		saved.URLs = member.AppendNew(slices.Clone(saved.Given), choice.ClientURLs...)
	}
	s.file, s.flags = File{State: ForSameFlags, List: choice.Next.List, Source: saved}, fmt.Sprint(s.known.Sources)
	s.file.Pin, s.file.Past = choice.Next.Pin, s.known.Past
	s.file.Pin.By = ByFile
	if s.registry.Source.Name != "" && len(choice.Next.List.Members) == 1 {
		s.file.Registered = s.registry.Source.URLs
	}
}

// ping gives the proxy the marks of these machines' members.
func (s *site) ping(machines string) {
	for _, name := range strings.Fields(machines) {
		s.known.Past = s.known.Past.With(s.markAt(name))
	}
	s.file.Past = s.known.Past
}

func (s *site) markAt(name string) member.Mark {
	m := s.machines[name]
	mark := member.Mark{Revision: cmp.Or(m.revision, someKeys)}
	if n := slices.IndexFunc(m.list, func(m member.Member) bool { return m.IsAt(peerURLs(name)[0]) }); n >= 0 {
		mark.Member = m.list[n].ID
	}
	return mark
}

func (s *site) reply(q Question, asUser bool) (fact Fact) {
	switch q.Kind {
	case AskInTurn:
		if q.HasList || s.turn == len(q.Targets) {
			s.turn = 0
			return Fact{}
		}
		s.turn++
		return Fact{Answers: []Answer{s.answer(q.Targets[s.turn-1], asUser)}, HasMore: true}
	case AskAtOnce:
		for _, t := range q.Targets {
			if q.OnlyNear && s.machines[member.MachineOf(t.URL)].isFar {
				fact.Answers = append(fact.Answers, Answer{Target: t, Err: errors.New("not near"), IsNotNear: true})
				continue
			}
			fact.Answers = append(fact.Answers, s.answer(t, asUser))
		}
	case FindWitnesses:
		fact.Witnesses = s.witnesses(q.Answers)
	case ReadRevision:
		name := member.MachineOf(q.Answers[0].URL)
		if name == "" { // the proxy's own list
			name = q.Answers[0].Members[0].Name
		}
		s.asked = append(s.asked, "the revision at "+name)
		if !s.machines[name].opensLate {
			fact.Position.Mark = s.markAt(name)
		}
	case ReadFile:
		fact.File = s.file
		if s.file.State == ForSameFlags && s.flags != fmt.Sprint(s.known.Sources) {
			fact.File.State = ForOtherFlags
		}
	case ReadSource:
		return s.registry
	case FindSource:
		fact.Source.Name = "own member"
	case ReadSRV:
	}
	return fact
}

func (s *site) answer(t Target, asUser bool) Answer {
	s.asked = append(s.asked, strings.TrimPrefix(t.URL, "http://"))
	m := s.machines[member.MachineOf(t.URL)]
	switch {
	case m.list == nil, m.hasNoPeerPort && !t.IsClient:
		return Answer{Target: t, Err: errors.New("connection refused")}
	case m.hasAuth && t.IsClient && !asUser:
		return Answer{Target: t, ClusterID: m.cluster, IsHidden: true}
	}
	list := slices.Clone(m.list)
	for n := range list {
		list[n].ClusterID = m.cluster
	}
	return Answer{Target: t, ClusterID: m.cluster, Members: list, IsUnexpected: m.isUnexpected}
}

func (s *site) witnesses(answers []Answer) (witnesses []Witness) {
	for _, a := range answers {
		name := member.MachineOf(a.URL)
		s.asked = append(s.asked, "a read at "+name)
		if n := slices.IndexFunc(a.Members, func(m member.Member) bool { return m.IsAt(a.URL) }); n >= 0 && s.machines[name].hasQuorum {
			witnesses = append(witnesses, Witness{a, a.Members[n], s.markAt(name)})
		}
	}
	return witnesses
}

// describe returns a choice as a situation says it.
func describe(choice Choice) string {
	names := func(members []member.Member) (text string) {
		for _, m := range members {
			text += " " + m.Name
		}
		return text
	}

	list := choice.Next.List
	text := "nothing"
	switch {
	case choice.Failure.Code != "":
		return strings.TrimSpace("an error: " + string(choice.Failure.Code) + " " + choice.Failure.Fork)
	case choice.Rule != "":
		text = fmt.Sprintf("%s (%s)", names(list.Members)[1:], choice.Rule)
	}
	add := func(isSo bool, more string) {
		if isSo {
			text += "; " + more
		}
	}
	add(list.ClusterID > 1, fmt.Sprintf("cluster %d", uint64(list.ClusterID)))
	add(list.IsHidden, "hidden")
	add(choice.Stray != nil, "passes over a stray member")
	add(len(choice.Forks) > 0, "passes over a fork")
	add(list.StrayOf != 0, fmt.Sprintf("refuses requests because of cluster %d", uint64(list.StrayOf)))
	for _, earlier := range list.Earlier {
		add(true, "keeps"+names(earlier))
	}
	add(len(list.Removed) > 0, "bans"+names(list.Removed))
	for _, half := range list.Others {
		add(true, "other half"+names(half.Members))
	}
	for _, other := range choice.Foreign {
		add(!other.ListsMember, fmt.Sprintf("also finds cluster %d", uint64(other.ClusterID)))
		add(other.ListsMember, fmt.Sprintf("is a stray member of cluster %d", uint64(other.ClusterID)))
	}
	return text
}
