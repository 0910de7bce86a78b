package lookup

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"etcdops/commands/cmdline"
	"etcdops/commands/console"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

// connectionTo returns an endpoint and TLS files for a line of etcdctl that names no cluster.
func (f Finder) connectionTo(ctx context.Context, used *Target, line *cmdline.Etcdctl) (Connection, error) {
	answer, err := used.Members(ctx, Question{Depth: health.DepthStatus})
	if err != nil {
		return Connection{}, err
	}
	conn := filesOf(answer)

	if line.SavesSnapshot() && !answer.HasProxy {
		if err := f.confirmForBackup(ctx, used, answer, line); err != nil {
			return conn, err
		}
	}
	if line.PrefersProxy() && !health.Judge(answer.Evidence).Has(health.Split) {
		if through, found := f.throughProxy(ctx, used, answer, line, conn); found {
			return through, nil
		}
	}
	conn.Endpoint, err = f.endpointOf(ctx, answer, line)
	return conn, err
}

// confirmForBackup asks again with etcdctl's login if auth has hidden a member list, and there are several endpoints.
// Only the lists show a stray member or a split, and nobody would notice that a backup has their old data.
// It never changes the choice of the endpoint, but returns an error if that choice is in doubt.
func (f Finder) confirmForBackup(ctx context.Context, used *Target, answer *Members, line *cmdline.Etcdctl) error {
	isOursHidden := answer.ListUnconfirmed && len(answer.Evidence.Members) > 1
	isOtherHidden := slices.ContainsFunc(answer.Foreign, func(other member.Foreign) bool { return other.NeedsUser })
	if !isOursHidden && !isOtherHidden {
		return nil
	}

	name, password, _ := strings.Cut(line.Given["user"], ":")
	login := remote.Credentials{Name: name, Password: cmp.Or(line.Given["password"], password)}
	if login.Password == "" { // etcdctl will ask for it
		f.Notef("not checked without a login: whether the member runs alone, with old data; to check that, set ETCDCTL_PASSWORD")
		return nil
	}

	asUser, err := used.asker.Members(ctx, Question{Depth: health.DepthStatus, login: login})
	if err != nil { // etcdctl reports why the login fails
		return nil
	}

	// The first answer was a stray member's if its cluster answers at the address of a member in the full list.
	firstAnswerWasStray := slices.ContainsFunc(asUser.Evidence.Members, func(m health.Row) bool { return m.OtherClusterID == answer.ClusterID })
	if firstAnswerWasStray {
		var larger, stray identity
		larger.add(asUser)
		stray.add(answer)
		stray.name = "the stray member " + answer.Evidence.Members.Answering().Names("and")
		return twoClusters(false, larger, stray)
	}

	verdict, choices := health.Judge(asUser.Evidence), byPreference(answer, membersHere(ctx, answer))
	if asUser.ClusterID == answer.ClusterID && verdict.Has(health.Split) && len(choices) > 0 {
		return f.confirmHalf(&choices[0], verdict)
	}
	return nil
}

// confirmHalf returns an error if a backup of the chosen member of a split cluster may lack the writes that count. The
// smaller half is the right one after a recovery. So that half may be saved too, but only if it has had more writes.
func (f Finder) confirmHalf(chosen *health.Row, verdict *health.Verdict) error {
	larger := verdict.Halves[0].Serving()
	isInLarger := larger.ByID(chosen.AnsweredBy) != nil
	notBehind := larger.Where(func(m *health.Row) bool { return m.Revision >= chosen.Revision })
	if isInLarger || len(notBehind) == 0 {
		f.Notef("%s", prose.Text("the cluster is split, and the backup only has one half's data: see `etcdops help split`"))
		return nil
	}
	return console.UsageError(
		prose.F("for the larger half, add `%s`; for the other, add `%s`", console.Quote("--endpoints", notBehind[0].AnsweredAt), console.Quote("--endpoints", chosen.AnsweredAt)),
		"can't tell which half of the split cluster to save: %s", verdict.HalfNames())
}

// endpointOf returns the URL of the preferred member or, for a command that must outlive that member, those of all
// voters that serve.
func (f Finder) endpointOf(ctx context.Context, answer *Members, line *cmdline.Etcdctl) (string, error) {
	here := membersHere(ctx, answer)
	members := byPreference(answer, here)
	if plain := answer.Evidence.Members.Answering(); len(members) == 0 && len(plain) > 0 {
		if len(answer.Fallbacks) > 0 {
			f.Notef("the endpoint is %s, because no member advertises a URL with TLS", answer.Fallbacks[0])
			return answer.Fallbacks[0], nil
		}
		return "", console.Fail(console.ExitNoCluster, errors.New("no member answers with TLS, which all of the proxy's endpoints use"),
			prose.F("to do without TLS, add `%s`", console.Quote("--endpoints", plain[0].AnsweredAt)))
	}
	if len(members) == 0 {
		return "", console.Fail(console.ExitNoCluster, errors.New("no member answers at its client URL"), "see why with: `etcdops members`")
	}
	m := &members[0]

	staysHere := line.PrefersOwnMember() && len(here) == 1 && here.Voters().Serving().Has(m)
	if line.NeedsAllVoters() && !staysHere {
		urls := withOtherVoters(m.AnsweredAt, members)
		if len(urls) > 1 && !health.Judge(answer.Evidence).Has(health.Split) { // in a split, the voters have different data
			return strings.Join(urls, ","), nil
		}
	}

	// Commands such as defrag only act on their endpoint, so name the member unless the operator expects it.
	switch {
	case len(here) == 1 && here.Has(m): // it is this machine's
	case len(here) == 1 && !answer.isInFile(m): // no file has chosen m, so only its health can have
		f.Notef("the member on this machine can't serve, so the endpoint is %s (%s)", m.Name, m.AnsweredAt)
	default:
		f.Notef("the endpoint is %s (%s); to use another member, add --endpoints", m.Name, m.AnsweredAt)
	}
	return m.AnsweredAt, nil
}

// byPreference returns the members that answer, the best endpoint first. A member may appear more than once.
func byPreference(answer *Members, here health.Rows) health.Rows {
	// Among equally healthy members, the one in the config file comes first, and then this machine's.
	all := answer.Evidence.Members
	answering := slices.Concat(all.Where(answer.isInFile), here, all).Answering().Where(func(m *health.Row) bool {
		return !answer.OnlyTLS || member.UsesTLS(m.AnsweredAt)
	})

	usable := answering.Voters().Serving().Where(func(m *health.Row) bool { return m.Used })
	return slices.Concat(usable, answering.Voters(), answering)
}

// isInFile reports whether etcd's settings file describes this member.
func (answer *Members) isInFile(m *health.Row) bool { return m.ID != 0 && m.ID == answer.fileID }

// withOtherVoters returns first, and the URLs of the voters that serve with the same scheme: etcdctl decides by its
// first endpoint whether all of them use TLS.
func withOtherVoters(first string, members health.Rows) []string {
	urls := []string{first}
	scheme, _, _ := strings.Cut(first, ":")
	for _, m := range members.Voters().Serving() {
		if strings.HasPrefix(m.AnsweredAt, scheme+":") && !slices.Contains(urls, m.AnsweredAt) {
			urls = append(urls, m.AnsweredAt)
		}
	}
	return urls
}

// membersHere returns the member that the agent or a platform runs, or else all with an address of this machine.
func membersHere(ctx context.Context, answer *Members) health.Rows {
	all := answer.Evidence.Members
	here := all.Where(func(m *health.Row) bool {
		isAgents := m.ID != 0 && answer.Own != nil && m.ID == answer.Own.ID
		return isAgents || (answer.isFileHere && answer.isInFile(m))
	})
	if len(here) > 0 {
		return here
	}

	return all.Where(func(m *health.Row) bool {
		urls := slices.DeleteFunc(slices.Clone(m.PeerURLs), member.IsDefaultURL)
		if slices.Contains(m.ClientURLs, m.AnsweredAt) {
			urls = append(urls, m.AnsweredAt)
		}
		return IsHere(ctx, urls)
	})
}

// IsHere reports whether one of the URLs has an address of this machine.
func IsHere(ctx context.Context, urls []string) bool {
	return slices.ContainsFunc(urls, func(raw string) bool {
		u, err := url.Parse(raw)
		return err == nil && reachesListener(ctx, []string{"http://0.0.0.0:" + u.Port()}, []string{raw})
	})
}
