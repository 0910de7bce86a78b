package discover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/discover/source"
)

// The names of the sources. The first four are flags of etcd, and the fifth is a flag of etcdctl.
const (
	SourceDiscovery      = "discovery"
	SourceDiscoveryToken = "discovery-token"
	SourceDiscoverySRV   = "discovery-srv"
	SourceInitialCluster = "initial-cluster"
	SourceEndpoints      = "endpoints"
	SourceDefault        = "default"
	SourceClusterFile    = "cluster file"
)

// SourceFlags are the flags that say where the cluster is. Each is named like its source. A new source needs an entry
// here, in plan and in try; a field of Config, which NamesCluster, canonicalFlags and valuesOf read; and its flag in
// commands/config/options.go.
var SourceFlags = []string{SourceDiscovery, SourceDiscoveryToken, SourceDiscoverySRV, SourceInitialCluster, SourceEndpoints}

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

	access access     // how to ask the URLs
	cause  prose.Text // the last part of Reason
	err    error      // why it has failed
}

func (s *Source) settle(state, reason string) {
	s.State, s.cause = state, prose.Of(reason)
	if s.Reason != "" {
		s.Reason += "; "
	}
	s.Reason += reason
}

// plan lists the sources in the order in which they are tried: first the cluster file, then the
// configured sources, and then etcd's default peers. Sources that won't be tried already have a
// state. The error is a *prose.Problem.
func (s *search) plan() error {
	c := &s.config
	isStatic := strings.TrimSpace(c.InitialCluster) != ""
	peerURLs, err := source.ParseInitialCluster(c.InitialCluster)
	if isStatic && err != nil {
		s.sources = []Source{{Name: SourceInitialCluster, State: SourceFailed, Reason: err.Error()}}
		return err
	}

	flags := []Source{
		{Name: SourceDiscovery},
		{Name: SourceDiscoveryToken},
		{Name: SourceDiscoverySRV},
		{Name: SourceInitialCluster, URLs: peerURLs},
		{Name: SourceEndpoints, URLs: slices.Concat(c.Endpoints, c.LastEndpoints), access: access{isClient: true}},
	}
	isSet := []bool{c.DiscoveryURL != "", c.DiscoveryToken != "", c.SRVDomain != "", isStatic, len(c.Endpoints)+len(c.LastEndpoints) > 0}
	for i := range flags {
		if !isSet[i] {
			flags[i].settle(SourceNotSet, "--"+flags[i].Name+" is not set")
		}
	}

	anySet := slices.Contains(isSet, true)
	file := s.planFile(anySet)
	fallback := Source{Name: SourceDefault, URLs: defaultPeerURLs, Reason: "no flag says where the cluster is"}
	switch {
	case anySet:
		fallback.State, fallback.Reason = SourceNotUsed, "only used if no flag says where the cluster is"
	case (file.State == "" || (c.PreferFile && file.State == SourceFailed)) && s.file.Flags != c.canonicalFlags():
		fallback.State, fallback.Reason = SourceNotUsed, "only used if no member list was saved"
	}

	s.sources = slices.Concat([]Source{file}, flags, []Source{fallback})
	return nil
}

// planFile reads the cluster file. Unless PreferFile is set, a file that was written for other source
// flags isn't used: a proxy that was reconfigured for a new cluster must not follow the old one. etcd's
// own proxy doesn't store the flags, so its file only comes first if no source is set: see tryEtcdsList.
func (s *search) planFile(anySet bool) Source {
	src := Source{Name: SourceClusterFile}
	var err error
	for _, path := range []string{s.config.ClusterFile, clusterFilePath(s.config.DataDir)} {
		s.filePath = path
		if path != "" {
			if s.file, err = readClusterFile(path); !errors.Is(err, fs.ErrNotExist) {
				break
			}
		}
	}

	f := &s.file
	f.Flags = s.config.updateFlags(f.Flags)
	switch {
	case s.filePath == "":
		src.settle(SourceNotSet, "no data directory is set")
		return src
	case errors.Is(err, fs.ErrNotExist):
		src.settle(SourceNotSet, "there is no "+s.filePath)
		return src
	}

	if !s.isAccepting && len(s.known) == 0 { // even if the flags differ, which is likely after a recovery
		s.last = member.List{ClusterID: f.ClusterID, Members: f.Members, Earlier: f.Earlier, Removed: f.Removed}
	}

	src.URLs, src.access.ServerName = f.PeerURLs, f.ServerName
	if len(f.ClientURLs) > 0 {
		// The endpoints come first, because the advertised URLs may never have worked here.
		src.URLs, src.access.isClient = member.AppendNew(slices.Clone(s.savedEndpoints()), f.ClientURLs...), true
		if given := s.savedEndpoints(); len(given) > 0 && mayBeElsewhere([]member.Member{{PeerURLs: f.PeerURLs, ClientURLs: f.ClientURLs}}, given[0]) {
			src.URLs = given // releases up to 0.5.0 saved the URLs that member.Member.Endpoint replaces
		}
	}

	src.File = &FileReport{Path: s.filePath, Written: f.Written, Flags: f.Flags, ClusterID: f.ClusterID}
	if !f.Written.IsZero() {
		src.File.AgeSeconds = new(int64(time.Since(f.Written) / time.Second))
	}

	switch {
	case err != nil:
		if inPath, ok := errors.AsType[*fs.PathError](err); ok {
			err = inPath.Err // the message already contains the path
		}
		src.settle(SourceFailed, fmt.Sprintf("%s: %s; delete or repair this saved member list; the flags are used instead", s.filePath, err))
	case f.Flags == s.config.canonicalFlags():
		src.Reason = s.filePath + " was written for the same flags"
	case s.config.PreferFile:
		src.Reason = "only the data directory was given"
	case f.Flags == "" && !anySet:
		src.Reason = s.filePath + " is from etcd's own proxy, and no flag says where the cluster is"
	case f.Flags == "":
		src.settle(SourceNotUsed, s.filePath+" is from etcd's own proxy, and a flag now says where the cluster is")
	default:
		src.settle(SourceNotUsed, s.filePath+" was written for other flags")
	}

	if src.State == "" && s.config.BootstrapWait == 0 {
		// Don't wait for a registry that has lost entries. The members of the known cluster may
		// come back, and the next refresh asks them.
		s.config.BootstrapWait = -1
	}
	return src
}

// savedEndpoints returns the endpoints that belong to the cluster file. Older files don't list them.
func (s *search) savedEndpoints() []string {
	if len(s.file.Endpoints) == 0 && s.file.Flags == s.config.canonicalFlags() {
		return s.config.Endpoints
	}
	return s.file.Endpoints
}

// try gets the source's peer URLs, asks the peers, and sets the state of the source. It returns the
// reason why no other source may be tried, or "".
func (s *search) try(ctx context.Context, src *Source) (over string) {
	start := time.Now()
	defer func() { src.Took = member.Milliseconds(time.Since(start)) }()

	var err error
	var unlisted []string
	s.given, s.assumed = s.config.Endpoints, s.config.Endpoints
	switch src.Name {
	case SourceClusterFile:
		s.given, s.assumed = s.savedEndpoints(), s.file.ClientURLs
		// The removed members are asked so that a search that fails can tell whether they answer.
		unlisted = append(urlsOf(src.access, s.file.Earlier...), urlsOf(src.access, s.file.Removed)...)
		if !s.isAccepting && len(s.known) == 0 {
			s.others, s.last.Members = s.file.Others, s.file.members()
		}
		// Check the cluster ID, because another cluster may use these addresses now.
		if s.pin == 0 && s.file.ClusterID != 0 && !s.config.AnyCluster {
			s.pin, s.pinnedBy = s.file.ClusterID, "the saved member list "+s.filePath
		}
	case SourceDiscovery, SourceDiscoveryToken:
		err = s.readRegistry(ctx, src)
	case SourceDiscoverySRV:
		err = s.readSRV(ctx, src)
	case SourceEndpoints:
		s.given, s.assumed = src.URLs, src.URLs
	}

	if errors.As(err, &s.waitsFor) {
		src.settle(SourceWaiting, "the cluster has not bootstrapped: "+s.waitsFor.Progress)
		return "waiting for the cluster of --" + src.Name
	}

	if err == nil {
		askCtx, cancel := context.WithTimeout(ctx, source.Timeout)
		defer cancel()
		s.trying = src.Name
		mayChoose := s.pin == 0 && src.Name != SourceDefault
		s.ask(askCtx, member.AppendNew(slices.Clone(src.URLs), unlisted...), src.access)
		if mayChoose && s.found != nil && s.found.Members == 1 {
			s.avoidStray(ctx, src)
		}
		s.trying = ""
		if s.found == nil {
			causes := make([]prose.Text, len(src.URLs))
			for i, peerURL := range src.URLs {
				causes[i] = s.answer(peerURL, src.access).Reason
			}
			err = &prose.Error{Text: groupByCause(src.URLs, causes)}
		}
	}

	if err == nil {
		src.settle(SourceUsed, s.found.URL+" answered")
		return src.Name + " answered first"
	}

	src.err = err
	src.settle(SourceFailed, remote.Printable(err.Error()))
	parts := prose.OfError(err).Parts()
	for i, part := range parts {
		parts[i] = remote.Printable(part)
	}
	src.cause = prose.FromParts(parts) // the same text, with its commands

	if s.config.Strict && src.Name != SourceClusterFile && src.Name != SourceDefault {
		return "--" + src.Name + " failed, and --strict-sources forbids trying other flags"
	}
	return ""
}

// readSRV sets the URLs of the source, and how to ask them. Client ports are used like --endpoints.
func (s *search) readSRV(ctx context.Context, src *Source) (err error) {
	if src.DNS, src.URLs, err = source.LookUpSRV(ctx, s.config.SRVDomain, s.config.SRVName); err != nil {
		return err
	}

	conf := s.config.PeerTLS
	if source.HasClientPorts(src.DNS) {
		conf, src.access.isClient = s.config.Members.TLS, true
		s.given, s.assumed = src.URLs, src.URLs
	}
	if conf == nil || conf.RootCAs == nil {
		// An attacker who can forge SRV records could point them to a host with a valid certificate
		// of its own. So unless the operator has set a CA, the certificate must be for the domain
		// (server/embed/config.go, PeerURLsMapAndToken).
		src.access.ServerName = strings.TrimSuffix(s.config.SRVDomain, ".")
	}
	return nil
}

// readRegistry waits until the cluster has bootstrapped, and gets the source's peers from the registry.
func (s *search) readRegistry(ctx context.Context, src *Source) (err error) {
	service := s.config.Service()
	if src.Name == SourceDiscoveryToken {
		service.URL = ""
	}
	if src.Registry, err = service.Await(ctx, s.config.BootstrapWait, s.config.Waiting); err != nil {
		return err
	}
	src.URLs, err = src.Registry.PeerURLs()
	src.Reason = src.Registry.Progress()
	return err
}
