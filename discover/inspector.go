package discover

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

const (
	callsTimeout   = 3 * time.Second  // for all gRPC calls to a nearby member; see callsLimit
	inspectTimeout = 20 * time.Second // for a member, however far away it is
	balancerTries  = 10               // for each other member that advertises the same URL
)

// ProxyWithoutCluster begins the reason of an endpoint that is a proxy and can't serve.
const ProxyWithoutCluster = "it is a proxy that has found no cluster"

// Inspector gets the status of members from their client URLs. The zero value doesn't log in.
type Inspector struct {
	TLS                *tls.Config            // for https client URLs; nil = the system's CAs, and no client certificate
	Explain            func(err error) string // describes a TLS error for an operator, "" for other errors; nil = remote.TLSCause
	Files              TLSFiles               // from which TLS was loaded
	Username, Password string                 // for members that require authentication
	DialTimeout        time.Duration          // for connecting to one address; Inspect allows at most 3 s
}

// TLSFiles are the absolute paths with which another program, such as etcdctl, reaches the members. Each may be "".
type TLSFiles struct {
	CA   string `json:"cacert,omitempty"`
	Cert string `json:"cert,omitempty"`
	Key  string `json:"key,omitempty"`
}

// dialer returns a Dialer that requires certificates for serverName; "" = the host.
func (i *Inspector) dialer(serverName string) remote.Dialer {
	return remote.Dialer{TLS: remote.ForName(i.TLS, serverName), DialTimeout: i.DialTimeout, WaitForReady: true}
}

// impatientDialer is like dialer, with the short time limits for an operator who is waiting.
func (i *Inspector) impatientDialer(serverName string) remote.Dialer {
	d := i.dialer(serverName)
	d.DialTimeout, d.Impatient = min(cmp.Or(i.DialTimeout, callsTimeout), callsTimeout), true
	return d
}

// list gets the member list from one client URL. It needs no quorum. If auth is enabled and no user
// is set, it returns only the cluster ID. If isKnown is set, the caller already knows the cluster,
// and the returned ID may be 0. This costs the member half as much, because list doesn't get
// /version first.
func (i *Inspector) list(ctx context.Context, clientURL, serverName string, isKnown bool) (id member.ClusterID, members []member.Member, answer remote.Response, err error) {
	var c *clientv3.Client
	if isKnown {
		c, err = i.dialer(serverName).Connect(ctx, clientURL)
	} else {
		c, answer, err = i.dialer(serverName).Probe(ctx, clientURL)
	}
	if err != nil {
		return 0, nil, answer, err
	}
	defer c.Close()
	if answer.Status == http.StatusServiceUnavailable && strings.Contains(string(answer.Body), "etcdops: ") {
		return 0, nil, answer, errors.New(ProxyWithoutCluster + ": use the members' own client URLs")
	}
	listCtx, cancel := context.WithTimeout(ctx, callsLimit(answer))
	defer cancel()
	list, err := c.MemberList(listCtx, clientv3.WithSerializable())
	if remote.IsDenied(err) {
		var asUser context.Context
		if asUser, err = remote.LogIn(listCtx, c, i.Username, i.Password); err == nil {
			list, err = c.MemberList(asUser, clientv3.WithSerializable())
		}
	}
	switch {
	case errors.Is(err, remote.ErrNeedsUser) && isKnown:
		return 0, nil, answer, nil
	case errors.Is(err, remote.ErrNeedsUser):
		header, err := remote.Header(listCtx, c)
		return member.ClusterID(header.GetClusterId()), nil, answer, err
	case err != nil && isKnown:
		return i.list(ctx, clientURL, serverName, false) // this call returns the cause
	case err != nil:
		if peer, peerErr := getPeer(ctx, i.dialer(serverName), clientURL, "/members"); peerErr == nil && peer.Header.Get(clusterIDHeader) != "" {
			err = errors.New("this is a peer URL: use --initial-cluster")
		}
		return 0, nil, answer, err
	}
	id = member.ClusterID(list.Header.GetClusterId())
	return id, member.FromEtcd(id, list.Members), answer, nil
}

// Inspect asks all members at the same time, each at its own client URLs, and returns their status in
// the same order. It needs no quorum. If a field is unknown, Reason explains why.
func (i *Inspector) Inspect(ctx context.Context, members []member.Member) []MemberStatus {
	rows := make([]MemberStatus, len(members))
	var all sync.WaitGroup
	for n, m := range members {
		all.Go(func() { rows[n] = i.inspect(ctx, m, members) })
	}
	all.Wait()
	markSkew(rows)
	explainNoLeader(rows)
	return rows
}

// inspect asks a member at all its own URLs at the same time, and returns the first answer.
func (i *Inspector) inspect(ctx context.Context, m member.Member, members []member.Member) MemberStatus {
	row, clientURLs := newMemberStatus(m), m.OwnURLs(members)
	if !m.Started() || len(clientURLs) == 0 {
		return row
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	answers, causes := make(chan MemberStatus, len(clientURLs)), make([]string, len(clientURLs))
	problems := make([]Problem, len(clientURLs))
	var all sync.WaitGroup
	var otherCluster atomic.Uint64
	for n, clientURL := range clientURLs {
		all.Go(func() {
			asked := row
			var err error
			// At a URL of several members, a load balancer decides which one answers.
			for tries, began := balancerTries*(member.Advertisers(members, clientURL)-1), time.Now(); ; tries-- {
				err = i.askMember(ctx, clientURL, m, &asked)
				if !errors.Is(err, remote.ErrOtherMember) || tries <= 0 || time.Since(began) > inspectTimeout/4 {
					break
				}
			}
			if err == nil {
				answers <- asked
				cancel()
				return
			}
			if wrong, ok := errors.AsType[*member.WrongClusterError](err); ok {
				otherCluster.Store(uint64(wrong.Seen))
			}
			causes[n], problems[n] = remote.Explain(i.Explain, err).Error(), connectionProblem(err)
			if len(m.ClientURLs) > 1 {
				causes[n] = clientURL + ": " + causes[n]
			}
			if hint := m.URLHint(clientURL, err); hint != "" && m.ID != 0 { // without an ID, the URL isn't from a member list
				causes[n], problems[n] = causes[n]+": "+hint, ""
			}
		})
	}
	if all.Wait(); len(answers) > 0 {
		return <-answers
	}
	row.Status, row.Reason, row.OtherClusterID = member.Unreachable, strings.Join(causes, "; "), member.ClusterID(otherCluster.Load())
	row.Problem = cmp.Or(problems...)
	return row
}

// askMember fills the row with the member's answers at one client URL. An error means that the
// member can't be reached there.
func (i *Inspector) askMember(ctx context.Context, clientURL string, m member.Member, row *MemberStatus) error {
	asked := time.Now()
	c, answer, err := i.impatientDialer(m.ServerName).Probe(ctx, clientURL)
	if err != nil {
		return err
	}
	defer c.Close()
	row.Version, row.GRPCOnly, row.ClockOffset = answer.Version, answer.Status == 0, clockOffset(answer.Header, asked, time.Now())
	if to, err := member.ParseURL(clientURL); err == nil && answer.Certificate != nil {
		row.Certificate = &MemberCertificate{NotAfter: answer.Certificate.NotAfter, OtherName: answer.Certificate.VerifyHostname(to.Hostname()) != nil}
	}
	ctx, cancel := context.WithTimeout(ctx, callsLimit(answer))
	defer cancel()
	status, err := c.Status(ctx, clientURL)
	denied := remote.IsDenied(err)
	header := (*pb.StatusResponse)(status).GetHeader()
	if denied {
		header, err = remote.Header(ctx, c)
	}
	if err == nil {
		err = remote.CheckMember(header, m)
	}
	if err != nil {
		return err
	}
	row.answeredBy, row.AnsweredAt, row.serverName = member.MemberID(header.GetMemberId()), clientURL, m.ServerName
	row.Revision, row.Auth = header.GetRevision(), denied
	if !denied {
		row.fill(status)
	}
	readHealth(ctx, c, m, status, row)
	if !denied {
		return nil
	}
	// Log in after the read, because without a quorum a login blocks until the time limit.
	asUser, err := remote.LogIn(ctx, c, i.Username, i.Password)
	if err == nil {
		status, err = c.Status(asUser, clientURL)
	}
	if err != nil {
		row.NeedsUser = remote.IsDenied(err) || errors.Is(err, rpctypes.ErrAuthFailed)
		if row.Reason == "" {
			row.Reason = remote.Cause(err)
		}
		return nil
	}
	row.fill(status)
	row.laterRevision = 0 // the read was earlier
	if problem, reason := statusProblem(status); problem != "" {
		row.Status, row.Problem, row.Reason = member.Unhealthy, problem, reason
	}
	return nil
}

// callsLimit returns the time limit for the gRPC calls to a member. With the handshakes and a login,
// they take up to four times as many round trips as the request for its version.
func callsLimit(version remote.Response) time.Duration { return callsTimeout + 4*version.Took }

// readHealth sets the health of the row by reading a key, like `etcdctl endpoint health`
// (etcdctl/ctlv3/command/ep_command.go). For a voter, this needs a quorum. status is nil if the
// member only returns it to a logged-in user.
func readHealth(ctx context.Context, c *clientv3.Client, m member.Member, status *clientv3.StatusResponse, row *MemberStatus) {
	row.Status = member.Unhealthy
	if status != nil {
		if row.Problem, row.Reason = statusProblem(status); row.Reason != "" {
			if row.Problem == Full && row.Leader { // the commands that make room must know whether to log in
				_, err := c.Get(ctx, "health", clientv3.WithSerializable())
				row.Auth = remote.IsDenied(err)
			}
			return
		}
	}
	var options []clientv3.OpOption
	if m.IsLearner { // learners don't serve linearizable reads
		options = append(options, clientv3.WithSerializable())
	}
	answer, err := c.Get(ctx, "health", options...)
	row.laterRevision = (*pb.RangeResponse)(answer).GetHeader().GetRevision()
	switch {
	// etcd checks the permission only after it has confirmed the quorum (Range in
	// server/etcdserver/v3_server.go).
	case err == nil || remote.IsDenied(err):
		row.Status, row.Auth = member.Healthy, row.Auth || err != nil
	case errors.Is(err, remote.ErrNoResponse):
		row.Problem, row.Reason = Slow, err.Error()+" to a read that needs a quorum"
	default:
		row.Reason = remote.Cause(err)
	}
}

func statusProblem(status *clientv3.StatusResponse) (problem Problem, reason string) {
	if status.Leader == 0 {
		return NoLeader, noLeader
	}
	var reasons []string
	for _, text := range status.Errors {
		switch {
		case strings.Contains(text, "NOSPACE"):
			problem, text = cmp.Or(problem, Full), "alarm NOSPACE: the database has reached its space quota"
		case strings.Contains(text, "CORRUPT"):
			problem, text = Corrupt, "alarm CORRUPT: members have different data"
		}
		if text = remote.OneLine(text); !slices.Contains(reasons, text) { // each member may have raised the alarm
			reasons = append(reasons, text)
		}
	}
	return problem, strings.Join(reasons, "; ")
}

// alarmText matches an AlarmMember in the errors of a status response
// (server/etcdserver/api/v3rpc/maintenance.go). The white space varies.
var alarmText = regexp.MustCompile(`^(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)`)

func alarms(problems []string) []string {
	var found []string
	for _, problem := range problems {
		parts := alarmText.FindStringSubmatch(problem)
		if parts == nil {
			continue
		}
		id, _ := strconv.ParseUint(parts[1], 10, 64)
		found = append(found, strings.TrimSpace(parts[2]+" "+member.MemberID(id).String()))
	}
	return found
}
