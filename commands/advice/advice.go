// Package advice says what to do about the problems that "proxy members" and "proxy status" show. [For] returns
// one sentence for each problem, with commands that work when pasted. [MayStop] decides about a restart. The
// package only reads the members' answers, and sends no requests.
package advice

import (
	"cmp"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/commands/control"
	"etcdops/discover"
	"etcdops/discover/member"
)

// Caller is how the operator has reached the cluster. The printed commands do it in the same way.
type Caller struct {
	HasProxy bool     // the command has asked a proxy on this machine
	DataDir  string   // "" unless it selects that proxy
	User     string   // from --user; may be ""
	Environ  []string // NAME=value
}

// adviser collects the advice for one cluster.
type adviser struct {
	console.Page
	Caller
	report *control.Members
	all    discover.Members
}

// For returns what to do, the most urgent step last. It is empty for a healthy cluster.
func For(report *control.Members, caller Caller) []console.Advice {
	a := &adviser{Page: console.Page{Advice: []console.Advice{}}, Caller: caller, report: report, all: report.Members}
	if h := report.Health; h.Limit != "" && !h.Writable() {
		a.Advise("To see why and what to do, run this command as root.")
		return a.Advice
	}
	a.endingCertificates()
	a.wrongClocks()
	a.nearlyFull()
	for i := range a.Advice {
		a.Advice[i].Warning = true
	}
	for _, step := range []func(){a.refusedCertificates, a.unstarted, a.down, a.hanging, a.slow, a.withoutLeader, a.differing, a.full, a.noQuorum} {
		step()
	}
	return a.Advice
}

func (a *adviser) endingCertificates() {
	if ending := a.all.EndingCertificates(); len(ending) > 0 {
		a.Advise(fmt.Sprintf("Before %s, replace the files in --cert-file and --key-file on %s. etcd loads them without a restart.",
			ending[0].Certificate.NotAfter.UTC().Format("2006-01-02 15:04 UTC"), machines(ending)))
	}
}

func (a *adviser) wrongClocks() {
	wrong, isOurs := a.all.WrongClocks()
	if isOurs {
		a.Advise("This machine's clock is "+offset(-wrong[0].ClockOffset)+" the members'. Check that it is synchronized:", "timedatectl")
		return
	}
	for _, m := range wrong {
		a.Advise(fmt.Sprintf("On %s, the clock is %s this machine's. Check there that it is synchronized:", machine(m), offset(m.ClockOffset)), "timedatectl")
	}
}

func offset(seconds int64) string {
	if seconds < 0 {
		return console.Duration(time.Duration(-seconds)*time.Second) + " behind"
	}
	return console.Duration(time.Duration(seconds)*time.Second) + " ahead of"
}

func (a *adviser) refusedCertificates() {
	if refused := a.all.With(discover.ItsCertificate); len(refused) > 0 {
		var commands []string
		for _, m := range refused {
			if host, port := member.HostPort(m.ClientURLs); port != "" {
				commands = append(commands, console.Quote("openssl", "s_client", "-connect", net.JoinHostPort(host, port))+
					" </dev/null 2>&1 | openssl x509 -noout -issuer -dates -ext subjectAltName")
			}
		}
		a.Advise("Check the issuer, the dates and the names of the certificate in --cert-file on "+machines(refused)+":", commands...)
	}
	switch refusing, files := a.all.With(discover.OurCertificate), a.report.TLSFiles; {
	case len(refusing) == 0:
	case files == nil || files.Cert == "":
		a.Advise("Set --cert and --key to a client certificate from the CA in --trusted-ca-file on " + machines(refusing) + ".")
	default:
		a.Advise("Check that --trusted-ca-file on "+machines(refusing)+" has the issuer of this machine's certificate, and that its dates are valid there:",
			console.Quote("openssl", "x509", "-noout", "-issuer", "-dates", "-in", files.Cert))
	}
}

func (a *adviser) unstarted() {
	for _, m := range a.all.Voters() {
		if host, _ := member.HostPort(m.PeerURLs); m.Status == member.Unstarted {
			a.Advise("Start etcd for the new member on " + cmp.Or(host, "its machine") + ": the quorum already counts it.")
		}
	}
}

// down is for members that don't run or can't be reached. Without a quorum, noQuorum says which to start.
func (a *adviser) down() {
	if stopped := a.all.With(discover.Stopped); len(stopped) > 0 && !a.report.Health.LacksQuorum() {
		a.Advise("Start etcd on "+machines(stopped)+". Its log there says why it has stopped; if it hasn't, check the firewall:", showLog)
	}
	if silent := a.all.With(discover.NoConnection); len(silent) > 0 && (!a.report.Health.LacksQuorum() || a.report.Health.Answering == 0) {
		host, port := member.HostPort(silent[0].ClientURLs)
		a.Advise(fmt.Sprintf("Check that %s %s up, and that no firewall blocks port %s:", machines(silent), english.PluralWord(len(silent), "is", "are"), port),
			console.Quote("ping", "-c", "3", cmp.Or(host, "localhost")))
	}
}

// showLog finds the log of etcd's own service, and that of a promoted proxy.
const showLog = "journalctl -u 'etcd*' -n 20"

func (a *adviser) hanging() {
	hanging := a.all.With(discover.Hangs)
	if len(hanging) == 0 {
		return
	}
	otherwise := "Otherwise, restart it, unless it is being defragmented:"
	if a.report.Health.LacksQuorum() { // it serves no clients before the cluster has stored its URLs
		otherwise = "If it was just started, it is waiting for a quorum:"
	}
	a.Advise("On "+machines(hanging)+", see whether etcd waits for its disk (STAT is D) or is suspended (T; kill -CONT continues it). "+otherwise, "ps -C etcd,etcdops -o pid,stat,comm")
}

func (a *adviser) slow() {
	if slow := a.all.With(discover.Slow); len(slow) > 0 && !a.report.Health.LacksQuorum() {
		a.Advise("Check the disk and the network of "+machines(slow)+". This shows which of them is slow:", a.members("--measure", "10s"))
	}
}

func (a *adviser) withoutLeader() {
	without := a.all.With(discover.NoLeader)
	if len(without) == 0 || a.report.Health.LacksQuorum() {
		return
	}
	from, whom := without, "the leader"
	to := a.all.Where(func(m *discover.MemberStatus) bool { return m.Leader })
	if len(to) == 0 {
		from, whom = without[:1], "the others"
		to = a.all.Voters().Answering().Where(func(m *discover.MemberStatus) bool { return m.ID != from[0].ID })
	}
	var commands []string
	for _, m := range to {
		if host, port := member.HostPort(m.PeerURLs); port != "" {
			commands = append(commands, console.Quote("nc", "-vz", "-w", "3", host, port))
		}
	}
	a.Advise(fmt.Sprintf("On %s, check that the peer port of %s can be reached, and read etcd's log:", machines(from), whom), append(commands, showLog)...)
}

func (a *adviser) differing() {
	odd := a.all.With(discover.DataDiffers)
	switch answering := a.all.Answering(); {
	case len(odd) > 0 && 2*len(odd) < len(answering) && !MayStop(a.all, odd[0]).MayStop:
		a.Advise("Don't stop " + odd.Names("or") + " before the other members are healthy, or writes fail. Then see etcdops help data-differs")
	case len(odd) > 0 && 2*len(odd) < len(answering):
		a.Advise("Stop etcd on " + machines(odd) + ", keep a copy of its data, and replace the member: see etcdops help data-differs")
	case len(odd) > 0 || len(a.all.WithAlarm("CORRUPT")) > 0:
		a.Advise("Find the member whose data is wrong, and replace it: see etcdops help data-differs")
	}
}

// machines names members with their addresses: "m2 (10.0.0.2) and m3 (10.0.0.3)".
func machines(members discover.Members) string {
	var names []string
	for _, m := range members {
		names = append(names, machine(m))
	}
	return english.WordSeries(names, "and")
}

func machine(m discover.MemberStatus) string {
	if host, _ := member.HostPort(m.PeerURLs, m.ClientURLs); host != "" && !strings.HasPrefix(m.Name, host) {
		return m.Name + " (" + host + ")"
	}
	return m.Name
}
