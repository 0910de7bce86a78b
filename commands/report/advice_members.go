package report

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/promote"
)

// absent is for members that don't answer, or not in time.
func (a *adviser) absent(s plan.Step) words {
	on, names := machines(s.Members), s.Members.Names("and")
	is := english.PluralWord(len(s.Members), "is", "are")
	host, port := member.HostPort(s.Members[0].ClientURLs)
	if s.Members[0].LocalURL {
		host, port = member.HostPort(s.Members[0].PeerURLs)
	}

	switch forks := s.Members.Where(func(m *health.Row) bool { return m.WasFork }); {
	case s.Action == health.FreePort:
		return a.freePort(s)
	case s.Cause == health.Snapshot:
		return say(prose.F("Wait until %s %s caught up. A restart would begin the transfer again.", names, english.PluralWord(len(s.Members), "has", "have")), a.wait("30m"))
	case s.Cause == health.Defragmenting:
		return say(prose.F("Wait until %s %s defragmented:", names, is), a.wait("30m"))
	case s.Action == health.Wait:
		return say(prose.F("Other members hear from %s, so etcd runs, and is catching up, being defragmented or waiting for its disk. Wait with the command below. If the wait times out, read etcd's log there.", on), a.wait("5m"))
	case s.Action == health.Reach && s.Cause == health.Unusable && s.Members[0].AdvertisesProxy:
		return say(prose.F("On %s, set %s to the member's own address, instead of this proxy's. The member's %s must include the new address.",
			on, a.setting("advertise-client-urls"), a.setting("listen-client-urls")))
	case s.Action == health.Reach && s.Cause == health.Unusable && s.Members[0].LocalURL:
		return say(prose.F("Unless local client URLs are intended, as with k0s, give %s the machine's own address in %s.", on, a.setting("advertise-client-urls", "listen-client-urls")))
	case s.Action == health.Reach && len(s.Members.Without(a.verdict.With(health.NoAddress)...)) == 0:
		return say(a.unresolved(s), console.Quote("getent", "hosts", cmp.Or(host, "localhost")))
	case s.Action == health.Reach && len(s.Members.Where(hasNoRoute)) == len(s.Members):
		return say(prose.F("This machine has no route to %s. Connect it to that network, or run this command on a member's machine. To see the routes:", on), "ip route show table all")
	case s.Action == health.Reach && a.verdict.SoleEntrance() != "":
		return say(prose.F("If %s is a load balancer or a tunnel, run this command on a member's machine. Otherwise, check that %s %s up, and check etcd's %s and the firewall.",
			a.verdict.SoleEntrance(), on, is, a.setting("advertise-client-urls")))
	case s.Action == health.Reach && s.Cause == health.Unusable:
		return say(prose.F("%s But this machine can't reach the client URL: check the address, etcd's %s and the firewall.", signOfLife(s.Members), a.setting("listen-client-urls")))
	case s.Cause == health.Stopped && len(forks) > 0: // with an empty log, it would panic or hang
		text := prose.F("%s has run without its data, so only start it once that is back.", forks.Names("and"))
		if others := s.Members.Without(forks...); len(others) > 0 {
			text = prose.F("Start etcd on %s%s %s", machines(others), a.howToStart(), text)
		}
		return say(text)
	case s.Cause == health.Stopped:
		return say(prose.F("Start etcd on %s%s If etcd already runs there, check the firewall. To see why etcd has stopped, run there:", on, a.howToStart()), a.platform.Log)
	case s.Cause == health.NoConnection:
		return say(prose.F("Check that %s %s up, and that no firewall blocks port %s:", on, is, port), console.Quote("ping", "-c", "3", cmp.Or(host, "localhost")))
	case s.Cause == health.Hangs:
		return a.hanging(s.Members)
	case s.Cause == health.Slow:
		return say(prose.F("Check the disk and the network of %s, and that no firewall blocks the peer port there. To measure the disk and the network:", on), a.members("--measure", "10s"))
	case s.Members[0].IsFork:
		return a.fork(s, s.Members.Names("and"))
	case s.Members[0].OtherClusterID != 0:
		return a.inPlaceOf(s.Members)
	}
	return say(prose.F("On %s, correct the problem that is named above. etcd's log may say more:", on), a.platform.Log)
}

// hasNoRoute reports whether the kernel has refused to send anything to a member.
func hasNoRoute(m *health.Row) bool { return strings.Contains(m.Reason, syscall.ENETUNREACH.Error()) }

// unresolved is for members whose names don't resolve. They may run, but a stopped container loses its name too.
func (a *adviser) unresolved(s plan.Step) prose.Text {
	const forward = "Behind published or forwarded ports, give --endpoints a client port for each member, and use no peer URLs."
	names, n := s.Members.Names("and"), len(s.Members)
	unknown := english.PluralWord(n, "name doesn't", "names don't") + " resolve from here"
	exists := prose.F("%s still %s, and that DNS has the %s:", names, english.PluralWord(n, "exists", "exist"), english.PluralWord(n, "name", ""))

	switch runs, mayBeForwarded := s.Cause == health.Unusable, plan.MayBeForwarded(a.verdict, s.Members); {
	case runs && mayBeForwarded:
		return prose.F("%s But the %s. %s Otherwise, check DNS:", signOfLife(s.Members), unknown, forward)
	case runs:
		return prose.F("%s But the %s. Check DNS, and etcd's %s:", signOfLife(s.Members), unknown, a.setting("advertise-client-urls"))
	case mayBeForwarded:
		return prose.F("%s may run, but the %s. %s Otherwise, check that %s", names, unknown, forward, exists)
	}
	return "Check that " + exists
}

// signOfLife says why members that can't be asked count as running.
func signOfLife(members health.Rows) prose.Text {
	switch on := machines(members); {
	case !slices.ContainsFunc(members, func(m health.Row) bool { return !m.Heard }):
		return prose.F("Other members hear from %s, so etcd runs.", on)
	case !slices.ContainsFunc(members, func(m health.Row) bool { return !m.PeerAnswers }):
		return prose.F("etcd runs on %s, and answers at the peer port.", on)
	default:
		return prose.F("Other members are connected to %s, so etcd probably runs.", on)
	}
}

// hanging says how to tell apart the reasons for which etcd accepts connections, but doesn't answer.
func (a *adviser) hanging(members health.Rows) words {
	// List all threads, because the thread that waits for the disk isn't the first.
	threads := "ps -L -C " + a.platform.Program + " -o pid,stat,comm | uniq"
	otherwise := "Otherwise, the log shows whether etcd is catching up or can't reach its peers:"
	switch {
	case a.verdict.Has(health.NoQuorum): // etcd serves no clients before the cluster has stored its URLs
		otherwise = "If etcd was just started, it is waiting for a quorum, and its log names the peers that it can't reach:"
	case a.report.Depth == health.DepthStatus && a.verdict.Writes():
		return say(prose.F("%s may be catching up, have an expired certificate, or hang. To find out which:", machines(members)), a.members())
	}
	return say(prose.F("On %s, run the commands below. If STAT is D, etcd waits for its disk. If STAT is T, etcd is suspended: continue it with kill -CONT. %s", machines(members), otherwise), threads, a.platform.Log)
}

// links is for members that run, but may not reach each other.
func (a *adviser) links(s plan.Step) words {
	first, others := s.Members[0], s.Members[1:]
	leader := a.all.Without(s.Members...).Where(func(m *health.Row) bool { return m.Leader })
	switch {
	case s.Cause == health.Unsettled:
		return say("A member has just started or changed. To wait until it has connected to the others:", a.wait("1m"))
	case s.Cause == health.Unlinked:
		return say(prose.F("On %s, check that the peer port of %s can be reached:", machine(first), others.Names("and")), portChecks(others)...)
	case s.Cause == health.CutOff && first.PeerLinkUntested:
		return say(prose.F("etcd sometimes reports a working link as lost. To test the link to %s, and to see what to do:", first.Name), a.members())
	case s.Cause == health.CutOff && first.PeerNoTLS:
		return say(prose.F("On %s, etcd listens for peers without TLS. It needs https in %s.", machine(first), a.setting("listen-peer-urls")))
	case s.Cause == health.CutOff:
		_, port := member.HostPort(first.PeerURLs)
		text := prose.F("Open port %s in the firewall of %s, and check there with ss that etcd doesn't only listen on loopback. If the peer URL is wrong, correct it: `etcdops etcdctl member update %s --peer-urls URL`.",
			port, machine(first), first.ID)
		if s.Restart != nil {
			text += " If you find no mistake, a restart makes etcd connect again."
		}
		return say(text, console.Quote("ss", "-ltn", "sport = :"+port))
	case len(leader) > 0 || s.Cause == health.CallsFail:
		return say(prose.F("On %s, check that the peer port of the leader can be reached, and read etcd's log:", machines(s.Members)), append(portChecks(leader), a.platform.Log)...)
	}

	voters := a.all.Voters().Answering()
	if len(s.Members) == 1 {
		voters = voters.Without(first)
	}
	return say(prose.F("On %s, check that the peer ports of the others can be reached, and read etcd's log:", machines(s.Members)), append(portChecks(voters), a.platform.Log)...)
}

// withTwoAddresses begins the advice for a link with a member that answers at another address than its peer URL has. etcd
// publishes a new client URL by itself, but not a new peer URL. If all members are like that, they have two networks.
func (a *adviser) withTwoAddresses(w words, s plan.Step) words {
	odd := a.all.Where(func(m *health.Row) bool {
		client, _ := member.HostPort([]string{m.AnsweredAt})
		peer, _ := member.HostPort(m.PeerURLs)
		return client != peer && net.ParseIP(peer) != nil && net.ParseIP(client).IsGlobalUnicast() && m.Fallback == ""
	})
	if named := s.Members.Where(odd.Has); len(named) > 0 && len(odd) < len(a.all.Answering()) {
		w.text = prose.F("%s answers at %s, but has the peer URL %s. If its address has changed, follow `etcdops help new-address` instead. %s",
			named[0].Name, named[0].AnsweredAt, strings.Join(named[0].PeerURLs, ","), w.text)
	}
	return w
}

// withPeerScheme replaces the search for a cause if a member of the step speaks TLS at a peer URL with http.
func (a *adviser) withPeerScheme(w words, s plan.Step) words {
	secured := a.all.Where(func(m *health.Row) bool { return m.PeerOnlyTLS })
	seeksCause := s.Action == health.Examine || s.Action == health.OpenPeerPorts
	if len(s.Members.Where(secured.Has)) == 0 || s.Warning || s.Defrag != nil || !seeksCause {
		return w
	}
	return say(prose.F("On %s, etcd listens for peers with https, but the member list still has http. There, %s.", machines(secured), control.PeerSchemeHint))
}

// portChecks returns a command for each member that connects to its peer port.
func portChecks(members health.Rows) (commands []string) {
	for _, m := range members {
		if host, port := member.HostPort(m.PeerURLs); port != "" {
			commands = append(commands, console.Quote("nc", "-vz", "-w", "3", host, port))
		}
	}
	return commands
}

// memberList is for problems whose cause may be an entry in the member list.
func (a *adviser) memberList(s plan.Step) words {
	m := s.Members[0]
	listed := strings.Join(m.PeerURLs, ",")
	switch {
	case s.Action == health.Wait && m.Promoting:
		return say("This machine is joining or leaving the cluster. If promote or demote was interrupted, run it again with --continue. Otherwise, wait:", a.wait("30m"))
	case s.Action == health.Examine && s.Cause == health.LocalPeerURL:
		return say(prose.F("No other machine can use the peer URL of %s, %s. Let etcd listen at its machine's address, and tell the cluster the new URL: `etcdops etcdctl member update %s --peer-urls URL`", m.Name, listed, m.ID))
	case s.Action == health.Wait:
		return say("A new member is joining. To wait for it:", a.wait("5m"))
	case s.Action == health.Rejoin:
		return say(prose.F("The etcd at %s belongs to another cluster, %s. If it was meant to join this one, and nobody needs its data, %s", listed, m.OtherClusterID, a.howToJoin(plan.ListToJoin(a.verdict))))
	case s.Action == health.Examine && s.Cause == health.Unstarted:
		return say(prose.F("etcd runs at %s, but hasn't joined yet. If it doesn't join soon, its log there names the peers that it can't reach:", listed), a.platform.Log)
	case s.Action == health.Restart:
		return say(prose.F("%s calls itself a learner, which etcd 3.4 and 3.5 also do by mistake after a snapshot.", m.Name))
	case s.Cause == health.NotVoting:
		return say(prose.F("etcd can't make %s a voter any more. Remove it, and add it again with an empty data directory%s:", m.Name, a.asLearner()), a.ctl.Member("remove", &m))
	case s.Action == health.Remove:
		return say(prose.F("A member was added with the peer URL %s, which no other machine can use. Remove it, and add it with its own address%s:", listed, a.asLearner()), a.ctl.Member("remove", &m))
	case s.Cause == health.Unstarted:
		return a.unstarted(s.Members)
	case s.Cause == health.LocalPeerURL && s.Warning: // the address may be a container's, or only lead to its port
		own := m.ReachablePeerURL()
		return say(prose.F("Before you add a member, and only then, give %s another peer URL than %s. That needs a fixed address, which a container may lack. With one, let etcd listen at %s (%s), and run the command below.",
			m.Name, listed, own, a.setting("listen-peer-urls")), a.updatePeerURLs(&m, own))
	case s.Cause == health.LocalPeerURL:
		own := m.ReachablePeerURL()
		return say(prose.F("No other machine can use the peer URL of %s, %s. Let etcd listen at %s (%s), and tell the cluster with the command below.", m.Name, listed, own, a.setting("listen-peer-urls")),
			a.updatePeerURLs(&m, own))
	case s.Action == health.SetPeerURL:
		return say(prose.F("Before you add a member, correct the peer URL of %s, or writes will stop: %s.", m.Name, bothPeerURLs(&m)), a.updatePeerURLs(&m, m.NewPeerURLs...))
	case s.Cause == health.SameName:
		return say(prose.F("Before you add a member, give %s another %s, because several members have the name %s.", machines(s.Members), a.setting("name"), m.Name))
	case s.Cause == health.Learner:
		return say(prose.F("%s is a learner, and doesn't vote. Unless you want a learner, or its promotion is still running, make it a voter:", m.Name), a.ctl.Member("promote", &m))
	case s.Cause == health.LeftBehind:
		return say("If the cluster was restored without this machine, " + promote.LeftBehindHint + ".")
	}

	own := a.report.Own
	return say(prose.F("For %s, the cluster has the peer URL %s, but this machine uses %s. If this machine's URL is right, correct the cluster with etcdctl's \"member update %s\". If the cluster's URL is right, run the command below.",
		m.Name, listed, strings.Join(own.PeerURLs, ","), m.ID),
		console.Quote("etcdops", "proxy", "promote", "--update", "--peer-urls", listed, "--data-dir", own.DataDir))
}

// moved is for this machine's member, if its settings have another address than the member list.
func (a *adviser) moved(s plan.Step) words {
	m := &s.Members[0]
	if m.LostAddress != "" {
		return say(prose.F("On %s, %s. Do that instead of the steps below.", m.Name, m.LostAddress))
	}
	if s.Warning {
		return say(prose.F("If %s has a new address, follow `etcdops help new-address` instead of the steps below: %s.", m.Name, bothPeerURLs(m)))
	}
	text := prose.F("%s has a new address: %s.", m.Name, bothPeerURLs(m))
	if s.Action == health.Examine {
		return say(text + " Without a quorum, that can't be changed: see `etcdops help new-address`")
	}
	return say(text+" Unless NAT leads from the first to the second, correct the cluster:", a.updatePeerURLs(m, m.NewPeerURLs...))
}

func bothPeerURLs(m *health.Row) string {
	return "the cluster has the peer URL " + strings.Join(m.PeerURLs, ",") + ", but the settings here have " + strings.Join(m.NewPeerURLs, ",")
}

func (a *adviser) updatePeerURLs(m *health.Row, urls ...string) string {
	return a.ctl.Member("update", m, plan.Flag{Name: "peer-urls", Value: strings.Join(urls, ",")})
}

// newMembers names members that have never started, and so have no names.
func newMembers(members health.Rows) string {
	var urls []string
	for _, m := range members {
		urls = append(urls, strings.Join(m.PeerURLs, ","))
	}
	return "the new " + english.PluralWord(len(members), "member", "") + " at " + english.WordSeries(urls, "and")
}

const until = "2006-01-02 15:04 UTC"

func (a *adviser) certificates(s plan.Step) words {
	on, files := machines(s.Members), a.report.TLSFiles
	switch {
	case s.Cause == health.PeerExpires:
		return say(prose.F("Before %s, renew %s", s.Members[0].PeerCertificate.NotAfter.UTC().Format(until), a.toRenew("peer-", on)))
	case s.Cause == health.Expires:
		return say(prose.F("Before %s, renew %s", s.Members[0].Certificate.NotAfter.UTC().Format(until), a.toRenew("", on)))
	case s.Cause == health.PeerRefused:
		return say(prose.F("Renew %s Until the renewal, a member that stops may not come back.", a.toRenew("peer-", on)))
	case s.Cause == health.ItsCertificate:
		var commands []string
		for _, m := range s.Members {
			if host, port := member.HostPort(m.ClientURLs); port != "" {
				commands = append(commands, console.Quote("openssl", "s_client", "-connect", net.JoinHostPort(host, port))+
					" </dev/null 2>&1 | openssl x509 -noout -issuer -dates -ext subjectAltName")
			}
		}
		return say(prose.F("Check the issuer, the dates and the names of the certificate in --cert-file on %s:", on), commands...)
	case files == nil || files.Cert == "":
		return say(prose.F("Set --cert and --key to a client certificate from the CA in --trusted-ca-file on %s.", on))
	}
	return say(prose.F("Check that --trusted-ca-file on %s has the issuer of this machine's certificate, and that the certificate is valid by the clock there. etcd only loads a new CA when it restarts, and writes may stop until most members have the new CA. To see the issuer and the dates:", on),
		console.Quote("openssl", "x509", "-noout", "-issuer", "-dates", "-in", files.Cert))
}

// toRenew says which certificates to renew on some machines, and how. prefix is that of etcd's flags.
func (a *adviser) toRenew(prefix, on string) prose.Text {
	if a.platform.Renew != "" {
		return prose.F("the certificates on %s: %s.", on, a.platform.Renew)
	}
	return prose.F("the files in --%scert-file and --%skey-file on %s. etcd loads them without a restart.", prefix, prefix, on)
}

func (a *adviser) clock(s plan.Step) words {
	if s.Cause == health.OurClock {
		return say(prose.F("This machine's clock is %s the members'. Check that it is synchronized:", offset(-a.verdict.With(health.OurClock)[0].ClockOffset)), "timedatectl")
	}
	return say(prose.F("On %s, the clock is %s this machine's. Check there that it is synchronized:", machines(s.Members), offset(s.Members[0].ClockOffset)), "timedatectl")
}

func offset(seconds int64) string {
	if seconds < 0 {
		return console.Duration(time.Duration(-seconds)*time.Second) + " behind"
	}
	return console.Duration(time.Duration(seconds)*time.Second) + " ahead of"
}
