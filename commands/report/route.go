package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"etcdops/commands/console"
	"etcdops/discover/member"
	"etcdops/proxy/admin"
)

// describeRoute says where requests go, and why. It promises no equal shares, because a client stays with one member, and
// all JSON clients count as one.
func describeRoute(r *member.Route) string {
	n := len(r.Members)
	text := "Requests go to " + english.WordSeries(r.Members, "or")
	switch r.Why {
	case member.Newest:
		text += english.PluralWord(n, ", which has", ", which have") + " the newest data"
	case member.Named:
		text += ", as --prefer says"
	case member.Local:
		text += ", the " + english.PluralWord(n, "member", "") + " on this machine"
	case member.Near:
		text += ", the nearest " + english.PluralWord(n, "member", "")
	case member.Equal, member.JustBack, member.Slow: // no member is preferred; the loop below describes those that are avoided
	}

	for _, other := range r.Others {
		switch other.Why {
		case member.JustBack:
			text += fmt.Sprintf("; %s has just come back, and gets requests in %s", other.Name, console.Duration(seconds(other.ReturnIn)+time.Second))
		case member.Near:
			text += fmt.Sprintf("; %s is %d ms away", other.Name, seconds(other.RoundTrip).Milliseconds())
		case member.Slow:
			text += fmt.Sprintf("; %s is slow: a read took %d ms instead of %d", other.Name,
				seconds(other.Read).Milliseconds(), max(1, seconds(other.ReadElsewhere).Milliseconds()))
		default: // the first part of the sentence has given the reason
		}
	}
	return text + "."
}

// noteRoute adds what the route's sentence leaves out.
func noteRoute(page *console.Page, s *admin.Status) {
	r := s.Route
	if r == nil {
		return
	}

	var staying []string
	for _, other := range r.Others {
		if other.Clients > 0 {
			staying = append(staying, fmt.Sprintf("%s at %s", console.Counted(other.Clients, "client"), other.Name))
		}
	}
	if len(staying) > 0 {
		page.Note("", "Still using other members: "+strings.Join(staying, ", ")+".")
	}

	if len(r.Unknown) > 0 {
		var known []string // without a login, these may be addresses
		for _, e := range s.Endpoints {
			if e.MemberName != "" && e.Reason != member.UnusedLearner && !slices.Contains(known, e.MemberName) {
				known = append(known, e.MemberName)
			}
		}
		page.Note("--prefer", "the proxy knows no voter "+english.WordSeries(r.Unknown, "or")+", only "+english.WordSeries(known, "and"))
	}
}

// noCheckReasons are in the order of the screen.
var noCheckReasons = []struct {
	code member.NoCheck
	text string
}{
	{member.OneVoter, "a single voter needs none."},
	{member.Skipped, "--skip-leader-check is set." + noCheckRisk},
	{member.Far, "the round trip takes more than 10 ms." + noCheckRisk},
	{member.SlowReads, "linearizable reads are too slow." + noCheckRisk},
	{member.LogsReads, "etcd 3.4 would log an error for each check." + noCheckRisk +
		" To turn the check on, create an etcd user with the common name of the proxy's certificate, if it has one, and restart the proxy."},
}

const noCheckRisk = " Without the check, more writes fail if the leader dies."

// noteLeaderCheck names the members that get writes without the leader check. Reasons that need no action are only
// for FormatWide.
func noteLeaderCheck(page *console.Page, s *admin.Status, format string) {
	for _, reason := range noCheckReasons {
		var names []string
		for _, e := range s.Endpoints {
			isUnused := func(other member.Standby) bool { return other.Name == e.MemberName && other.Clients == 0 }
			if e.NoLeaderCheck == reason.code && s.Route != nil && !slices.ContainsFunc(s.Route.Others, isUnused) {
				names = append(names, e.MemberName)
			}
		}
		if len(names) > 0 && (reason.code == member.LogsReads || format == console.FormatWide) {
			slices.Sort(names)
			page.Note("", "The leader check is off at "+english.WordSeries(slices.Compact(names), "and")+": "+reason.text)
		}
	}
}

// noteMissingAPIs names the APIs that clients have asked for, and that no member serves.
func noteMissingAPIs(page *console.Page, apis []string) {
	for _, api := range apis {
		page.Note("", map[string]string{
			"v2":   "A client has used the v2 API, which no member serves. Switch that client to v3; only etcd up to 3.5 has --enable-v2.",
			"json": "A client has used the JSON API, which no member serves at its client URL. See etcd's --enable-grpc-gateway and --listen-client-http-urls.",
		}[api])
	}
}

// describeFailing says how a kind of call fails at a member.
func describeFailing(call member.FailingCall) string {
	how := map[member.Failure]string{
		member.NoAnswer: "the member doesn't answer in time",
		member.Errors:   "the member answers with errors",
		member.NoAPI:    "the member has no " + map[string]string{"json": "JSON gateway (--enable-grpc-gateway)", "v2": "v2 API (--enable-v2)"}[call.API],
		member.OnlyGRPC: "the member serves only gRPC at its client URL",
	}[call.Failure]
	return fmt.Sprintf("%s has failed here for %s: %s. Clients that make this call use other members", call, console.Duration(time.Since(call.Since)), how)
}

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }
