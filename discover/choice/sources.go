package choice

import (
	"slices"

	"etcdops/discover/member"
)

// This file is the end of step 1: which source is tried, if nobody whom we knew has given a list.

// Source is a way to find the members.
type Source struct {
	Name string
	Kind SourceKind
	URLs []string // empty until a LookedUp source has been read
	Access
	IsRegistry bool // the URLs are from a discovery service

	Given   []string // client URLs from the operator; the proxy uses them if the advertised ones don't work
	Assumed []string // client URLs that stand in for the members if auth hides the list
}

// SourceKind says which rules apply to a source.
type SourceKind string

// The kinds.
const (
	Saved      SourceKind = "saved"       // the cluster file
	LookedUp   SourceKind = "looked up"   // a discovery service, or SRV records
	Static     SourceKind = "static"      // --initial-cluster or --endpoints
	LastResort SourceKind = "last resort" // ETCD_ENDPOINTS, which may be meant for another program
	Default    SourceKind = "default"     // localhost, if no flag says where the cluster is
)

// File is the cluster file, in which a proxy has saved its last list.
type File struct {
	State  FileState
	Path   string
	Source Source      // how to ask its members
	List   member.List // without a cluster ID if the file is FromEtcd
	Pin    Pin         // the pin that the file stands for
	Past   member.Past

	// Registered are the peer URLs from a discovery service, if the cluster has one member. That may be a stray member,
	// and the service isn't asked again.
	Registered []string
}

// FileState describes the cluster file: missing, unreadable, or written for which source flags.
type FileState string

// The states.
const (
	NoFile        FileState = ""
	BadFile       FileState = "bad"
	ForSameFlags  FileState = "same flags"
	ForOtherFlags FileState = "other flags"
	FromEtcd      FileState = "from etcd" // etcd's own proxy saves only peer URLs
)

// trySources tries the cluster file, and then the sources in their order of precedence, until one gives a good list.
func (s *search) trySources() {
	if len(s.known.Sources) == 0 {
		return
	}
	s.file = s.ask(Question{Kind: ReadFile}).File
	if s.needsClusterFile() { // bans hold even if the flags have changed, which is likely after a recovery
		saved := s.file.List
		s.last = member.List{ClusterID: saved.ClusterID, Members: saved.Members, Earlier: saved.Earlier, Removed: saved.Removed}
	}

	// The file comes first, because all members in the flags may have been replaced.
	switch {
	case s.file.State == NoFile:
	case s.file.State == BadFile:
		s.attempts = append(s.attempts, Attempt{Source: s.file.Source, Code: Unreadable})
	case !s.fileFitsFlags():
		s.attempts = append(s.attempts, Attempt{Source: s.file.Source, Code: Ignored})
	default:
		s.tryIfOpen(s.file.Source)
	}

	for _, source := range s.known.Sources {
		if source.Kind == LastResort {
			s.tryEtcdsFile()
		}
		if source.Kind == Default && s.fileReplacesDefault() {
			s.attempts = append(s.attempts, Attempt{Source: source, Code: Ignored})
			continue
		}
		s.tryIfOpen(source)
	}
	s.tryEtcdsFile()
}

// needsClusterFile reports whether the list in the cluster file takes the place of the running proxy's.
func (s *search) needsClusterFile() bool { return !s.isFollowing() && s.known.Purpose != Accept }

// fileFitsFlags reports whether the cluster file is about the cluster that the flags mean. A proxy that was
// reconfigured for a new cluster must not follow the old one.
func (s *search) fileFitsFlags() bool {
	hasNoFlags := s.known.Sources[0].Kind == Default
	return s.file.State == ForSameFlags || s.known.PreferFile || (s.file.State == FromEtcd && hasNoFlags)
}

// fileReplacesDefault reports whether the cluster file is meant, and wasn't written for the default. An etcd at
// localhost would then be another cluster.
func (s *search) fileReplacesDefault() bool {
	return s.file.State != NoFile && s.file.State != ForSameFlags && s.fileFitsFlags()
}

// tryIfOpen tries a source, unless an earlier one has ended the search.
func (s *search) tryIfOpen(source Source) {
	attempt := Attempt{Source: source, Code: Skipped}
	isOver := s.facts.latest.IsCancelled || slices.ContainsFunc(s.attempts, func(a Attempt) bool { return a.IsFinal })
	if !isOver {
		attempt = s.try(source)
	}
	s.attempts = append(s.attempts, attempt)
}

// try reads a source if that is necessary, and asks its URLs.
func (s *search) try(source Source) Attempt {
	began := s.facts.latest.Elapsed
	attempt := Attempt{Source: source}
	if source.Kind == LookedUp {
		fact := s.ask(Question{Kind: ReadSource, Source: source.Name, HasClusterFile: s.hasTriedFile()})
		attempt = Attempt{Source: fact.Source, Code: fact.SourceCode}
	}

	if attempt.Code == "" {
		attempt.Beside = s.askSource(attempt.Source)
		attempt.Peers = slices.Clone(s.peers)
		attempt.Code = NoList
		if s.peers.First() != nil {
			attempt.Code = Used
		}
	}

	// While a cluster bootstraps, a later source could only lead to another cluster.
	isFlag := source.Kind != Saved && source.Kind != Default
	attempt.IsFinal = !attempt.hasFailed() || (s.known.Strict && isFlag)
	attempt.Took = s.facts.latest.Elapsed - began
	return attempt
}

// askSource asks the URLs of a source in turn. It returns Attempt.Beside.
func (s *search) askSource(source Source) []member.Foreign {
	urls := source.URLs
	if source.Kind == Saved {
		s.adoptFile()
		// The banned members are asked so that a search that fails can tell whether they answer.
		unlisted := append(urlsOf(source.Access, s.file.List.Earlier...), urlsOf(source.Access, s.file.List.Removed)...)
		urls = member.AppendNew(slices.Clone(urls), unlisted...)
	}

	wasPinned := s.pin.ID != 0
	s.askInTurn(urls, source, 0)
	if wasPinned || source.Kind == Default {
		return nil
	}
	s.keepSavedCluster(source)
	return s.avoidStray(source)
}

// adoptFile takes over what only counts if the cluster file is tried: its other halves, and its pin.
func (s *search) adoptFile() {
	if s.needsClusterFile() {
		s.last.Others = s.file.List.Others
		s.last.Members = s.file.members()
	}

	// Another cluster may use these addresses by now.
	if s.pin.ID == 0 && s.file.List.ClusterID != 0 && !s.known.AnyCluster {
		s.pin = s.file.Pin
	}
}

// members returns the saved members. Files from before 1.0.0 only have their URLs.
func (f File) members() (list []member.Member) {
	if len(f.List.Members) > 0 || f.Source.IsClient {
		return f.List.Members
	}
	for _, peerURL := range f.List.PeerURLs {
		list = append(list, member.Member{PeerURLs: []string{peerURL}})
	}
	return list
}

// hasTriedFile reports whether the members in the cluster file have been asked.
func (s *search) hasTriedFile() bool {
	return slices.ContainsFunc(s.attempts, func(a Attempt) bool { return a.Kind == Saved && (a.Code == Used || a.Code == NoList) })
}

// isFromFile reports whether the first good list was found through the cluster file.
func (s *search) isFromFile() bool {
	used := s.attemptWith(Used)
	return used != nil && used.Kind == Saved
}

// attemptWith returns the attempt with a code, or nil.
func (s *search) attemptWith(code SourceCode) *Attempt {
	if n := slices.IndexFunc(s.attempts, func(a Attempt) bool { return a.Code == code }); n >= 0 {
		return &s.attempts[n]
	}
	return nil
}

// Voucher is a source that has failed, but shows that the flags mean the cluster in the file of etcd's own proxy.
type Voucher struct {
	Source  string
	PeerURL string // a URL that both have; "" if the source is TokenGone
}

// tryEtcdsFile tries a file of etcd's own proxy after the flags have failed, even with Strict. Such a file has neither
// flags nor a cluster ID, so it needs a Voucher.
func (s *search) tryEtcdsFile() {
	isOver := s.attemptWith(Used) != nil || s.attemptWith(Waiting) != nil
	if s.file.State != FromEtcd || s.hasTriedFile() || isOver {
		return
	}
	if voucher := s.voucher(); voucher != nil {
		attempt := s.try(s.file.Source)
		attempt.Voucher = voucher
		s.attempts = append(s.attempts, attempt)
	}
}

// voucher returns nil if the sources that have failed may mean a new cluster.
func (s *search) voucher() *Voucher {
	flags := where(s.known.Sources, func(source Source) bool { return source.Kind != LastResort })
	for _, attempt := range s.attempts {
		isOnlyFlag := len(flags) == 1 && len(attempt.Given) == 0 // Given has --endpoints, even if they count as the LastResort
		if attempt.Code == TokenGone && isOnlyFlag {             // no cluster can form under that token
			return &Voucher{Source: attempt.Name}
		}
		if peerURL := attempt.sharedPeer(s.file.List.PeerURLs); peerURL != "" {
			return &Voucher{Source: attempt.Name, PeerURL: peerURL}
		}
	}
	return nil
}
