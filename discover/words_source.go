package discover

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"etcdops/discover/choice"
	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// This file says in words what has become of each source.

// The states of a source after a resolution.
const (
	SourceUsed    = "used"     // one of its peers returned the member list
	SourceWaiting = "waiting"  // its cluster has not bootstrapped yet
	SourceNotSet  = "not set"  // its flag isn't set, or there is no cluster file
	SourceNotUsed = "not used" // it wasn't tried
	SourceFailed  = "failed"   // none of its peers returned a member list, or it has no peers
)

// Source is a source of peer URLs, and the result of trying it.
type Source struct {
	Name   string   `json:"source"` // SourceDiscovery, …
	State  string   `json:"state"`  // SourceUsed, …
	URLs   []string `json:"urls"`   // the URLs that are asked for the member list
	Reason string   `json:"reason"`

	Registry *source.Registry `json:"registry,omitempty"` // the discovery service's response
	DNS      []source.DNSName `json:"dns"`                // the names whose SRV records were looked up
	File     *FileReport      `json:"file,omitempty"`     // the cluster file

	Took member.Milliseconds `json:"took_ms"`

	cause prose.Text // the last part of Reason
	err   error      // why it couldn't be read
}

// settle sets the state, and adds its cause to the reason.
func (s *Source) settle(state string, cause prose.Text) {
	s.State, s.cause = state, cause
	if s.Reason != "" {
		s.Reason += "; "
	}
	s.Reason += cause.String()
}

// describeSources returns all sources in the order of precedence, even those that aren't set.
func (s *search) describeSources(chosen choice.Choice) (all []Source) {
	if s.badFlags != nil {
		return []Source{{Name: SourceInitialCluster, State: SourceFailed, Reason: s.badFlags.Error()}}
	}

	tried := map[string]Source{}
	whySkipped := prose.Text("cancelled")
	for _, attempt := range chosen.Attempts {
		tried[attempt.Name] = s.describeAttempt(attempt, chosen, whySkipped)
		if attempt.IsFinal {
			whySkipped = whyFinal(attempt)
		}
	}

	for _, name := range slices.Concat([]string{SourceClusterFile}, SourceFlags, []string{SourceDefault}) {
		report, isSet := tried[name]
		if !isSet {
			report = s.describeUnset(name)
		}
		all = append(all, report)
	}
	return all
}

func (s *search) describeUnset(name string) Source {
	switch {
	case name == SourceDefault:
		return Source{Name: name, State: SourceNotUsed, URLs: defaultPeerURLs, Reason: "only used if no flag says where the cluster is"}
	case name != SourceClusterFile:
		return Source{Name: name, State: SourceNotSet, Reason: "--" + name + " is not set"}
	case s.file.Path == "":
		return Source{Name: name, State: SourceNotSet, Reason: "no data directory is set"}
	}
	return Source{Name: name, State: SourceNotSet, Reason: "there is no " + s.file.Path}
}

func (s *search) describeAttempt(attempt choice.Attempt, chosen choice.Choice, whySkipped prose.Text) Source {
	report := *cmp.Or(s.reports[attempt.Name], new(Source))
	report.Name, report.URLs, report.Took = attempt.Name, attempt.URLs, attempt.Took
	report.Reason = cmp.Or(report.Reason, s.whyTried(attempt))

	switch attempt.Code {
	case choice.Used:
		report.settle(SourceUsed, prose.F("%s answered", attempt.Peers.First().URL))
	case choice.NoList:
		report.settle(SourceFailed, printable(s.whyNoList(attempt, chosen)))
	case choice.Unreadable, choice.TokenGone:
		report.settle(SourceFailed, s.whyUnreadable(attempt, report.err))
	case choice.Waiting:
		waiting, _ := errors.AsType[*source.WaitingError](report.err)
		report.settle(SourceWaiting, prose.F("the cluster has not bootstrapped: %s", waiting.Progress))
	case choice.Skipped:
		report.settle(SourceNotUsed, whySkipped)
	case choice.Ignored:
		report.settle(SourceNotUsed, s.whyIgnored(attempt))
	}
	return report
}

// whyTried returns why the cluster file or the default has got a turn, or "".
func (s *search) whyTried(attempt choice.Attempt) string {
	switch {
	case attempt.Code == choice.Ignored:
		return ""
	case attempt.Kind == choice.Default:
		return "no flag says where the cluster is"
	case attempt.Kind != choice.Saved, s.file.State == choice.BadFile:
		return ""
	case attempt.Voucher != nil:
		return s.file.Path + " is from etcd's own proxy, and " + describeVoucher(attempt.Voucher)
	case s.file.State == choice.ForSameFlags:
		return s.file.Path + " was written for the same flags"
	case s.config.PreferFile:
		return "only the data directory was given"
	}
	return s.file.Path + " is from etcd's own proxy, and no flag says where the cluster is"
}

func describeVoucher(v *choice.Voucher) string {
	if v.PeerURL == "" {
		return "the token of --discovery doesn't exist"
	}
	return "--" + v.Source + " also names " + v.PeerURL
}

func (s *search) whyIgnored(attempt choice.Attempt) prose.Text {
	switch {
	case attempt.Kind == choice.Default:
		return "only used if there is no cluster file"
	case s.file.State == choice.FromEtcd:
		return prose.F("%s is from etcd's own proxy, and a flag now says where the cluster is", s.file.Path)
	}
	return prose.F("%s was written for other flags", s.file.Path)
}

// whyFinal returns why the sources after a final attempt aren't tried.
func whyFinal(attempt choice.Attempt) prose.Text {
	switch attempt.Code {
	case choice.Used:
		return prose.F("%s answered first", attempt.Name)
	case choice.Waiting:
		return prose.F("waiting for the cluster of --%s", attempt.Name)
	}
	return prose.F("--%s failed, and --strict-sources forbids trying other flags", attempt.Name)
}

func (s *search) whyUnreadable(attempt choice.Attempt, err error) prose.Text {
	if attempt.Kind != choice.Saved {
		return printable(prose.OfError(err))
	}
	hint := cmp.Or(datadir.Hint(err, s.file.Path), "the cluster file may be intact")
	if errors.As(err, new(contentError)) {
		hint = "delete or repair this cluster file"
	}
	if inPath, ok := errors.AsType[*fs.PathError](err); ok {
		err = inPath.Err // the message already contains the path
	}
	return prose.F("%s: %s; the flags are used instead; %s", s.file.Path, err, hint)
}

func (s *search) whyNoList(attempt choice.Attempt, chosen choice.Choice) prose.Text {
	causes := make([]prose.Text, len(attempt.URLs))
	for i, url := range attempt.URLs {
		peer := attempt.Peers.Of(choice.Target{URL: url, Access: attempt.Access})
		causes[i] = s.describePeer(*peer, chosen).Reason
	}
	return cmp.Or(groupByCause(attempt.URLs, causes), "it only has localhost, where another etcd may answer") // see savesWrongLocalhost
}

// printable is remote.Printable for a text with commands.
func printable(text prose.Text) prose.Text {
	parts := text.Parts()
	for i, part := range parts {
		parts[i] = remote.Printable(part)
	}
	return prose.FromParts(parts)
}
