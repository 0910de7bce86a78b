package collect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/remote"
)

const (
	inspectTimeout = 20 * time.Second // the time limit for a member, however far away it is
	readingTimeout = 8 * time.Second  // the time limit for one reading of a member's metrics
	balancerTries  = 10               // the number of retries for each other member that advertises the same URL
)

// Inspector asks the members. The zero value doesn't log in.
type Inspector struct {
	remote.Access
	PeerTLS *tls.Config // the TLS settings for https peer URLs; may be nil

	// MetricsURLs are where a member on this machine may serve /metrics, if it doesn't at its client URL.
	MetricsURLs []string

	// Endpoints are the endpoints of the asking proxy, if a proxy asks. No member is asked at a URL that leads back to
	// the proxy.
	Endpoints []member.Endpoint

	// Marks are those of the asking agent, or nil.
	Marks remote.Marks

	// ThroughProxy means that the fallbacks are a proxy whose certificates the caller doesn't have. A
	// failed TLS handshake then says nothing about a member.
	ThroughProxy bool
}

// Inspect asks all members at the same time, each at its own client URLs, and returns their status in
// the same order. It needs no quorum. If a field is unknown, Reason explains why.
func (i *Inspector) Inspect(ctx context.Context, members []member.Member) health.Rows {
	return i.inspectAll(ctx, members, func() {})
}

// inspectAll is Inspect, and calls onServingVoter for each voter that has served its read.
func (i *Inspector) inspectAll(ctx context.Context, members []member.Member, onServingVoter func()) health.Rows {
	rows := make(health.Rows, len(members))
	var all sync.WaitGroup
	for n, m := range members {
		all.Go(func() {
			rows[n] = i.inspect(ctx, m, members)
			if rows[n].Serves && rows[n].Role == health.RoleVoter {
				onServingVoter()
			}
		})
	}
	all.Wait()
	for n := range rows {
		if rows[n].Role == health.RoleLearner && rows[n].NeedsUser {
			i.askLearner(ctx, members[n], &rows[n], rows)
		}
	}
	return rows
}

// askAfterElection asks those members again that follow none of the leaders in the rows. They may have elected a leader
// while slower members were waited for. Answers from before and after an election would describe a state that the
// cluster never had.
func (i *Inspector) askAfterElection(ctx context.Context, members []member.Member, rows health.Rows) {
	leaders := rows.Where(func(m *health.Row) bool { return m.Leader })
	var all sync.WaitGroup
	for n, row := range rows {
		// Without a status, the member's leader is unknown. With auth, only askLearner gets the status of a learner, so
		// asking it again here would lose that.
		isLearnerWithAuth := row.Auth && row.Role == health.RoleLearner
		canAskAgain := row.ID != 0 && !row.NeedsUser && !isLearnerWithAuth
		if row.Answers() && canAskAgain && leaders.ByID(row.LeaderID) == nil {
			all.Go(func() { rows[n] = i.inspect(ctx, members[n], members) })
		}
	}
	all.Wait()
}

// markHiddenLeader sets Heard for a leader that doesn't answer us, if a voter follows it.
func markHiddenLeader(rs health.Rows) {
	for _, m := range rs.Voters().Serving() { // a read needs the leader of its term
		if leader := rs.ByID(m.LeaderID); leader != nil && !leader.Answers() && m.ReadTerm == m.RaftTerm {
			leader.Heard = true
		}
	}
}

// askClientURLs asks a member at all its own URLs at the same time, and returns the first answer.
func (i *Inspector) askClientURLs(ctx context.Context, m member.Member, members []member.Member) health.Row {
	row, clientURLs := newRow(m), m.OwnURLs(members)
	if !m.Started() || len(clientURLs) == 0 {
		return row
	}
	clientURLs = slices.DeleteFunc(slices.Clone(clientURLs), i.leadsToProxy)
	if i.OnlyTLS && slices.ContainsFunc(clientURLs, member.UsesTLS) { // commands go on to use the URL that has answered
		clientURLs = slices.DeleteFunc(clientURLs, func(raw string) bool { return !member.UsesTLS(raw) })
	}
	if len(clientURLs) == 0 {
		row.Status, row.Reason = member.Unreachable, "it can't be asked at its client URL"
		row.LocalURL, row.AdvertisesProxy = true, true
		return row
	}

	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	answers := make(chan health.Row, len(clientURLs))
	errs, wantsCertificate := make([]error, len(clientURLs)), make([]bool, len(clientURLs))
	var all sync.WaitGroup
	for n, clientURL := range clientURLs {
		all.Go(func() {
			asked := row
			errs[n] = i.askThroughBalancer(ctx, clientURL, m, members, &asked)
			wantsCertificate[n] = asked.WantsCertificate
			if errs[n] == nil {
				answers <- asked
				cancel()
			}
		})
	}
	all.Wait()

	if len(answers) > 0 {
		return <-answers
	}
	row.WantsCertificate = slices.Contains(wantsCertificate, true) // that may be why it hasn't answered
	i.markUnreachable(&row, m, clientURLs, errs)
	return row
}

// askThroughBalancer is like askMember. But at a URL of several members, a load balancer decides which one answers, so it
// tries again until that is m.
func (i *Inspector) askThroughBalancer(ctx context.Context, clientURL string, m member.Member, members []member.Member, row *health.Row) error {
	began := time.Now()
	for retries := balancerTries * (member.Advertisers(members, clientURL) - 1); ; retries-- {
		err := i.askMember(ctx, clientURL, m, row)
		if !errors.Is(err, remote.ErrOtherMember) || retries <= 0 || time.Since(began) > inspectTimeout/4 {
			return err
		}
	}
}

// markUnreachable records why a member has answered at none of its client URLs. errs has the error for each URL.
func (i *Inspector) markUnreachable(row *health.Row, m member.Member, clientURLs []string, errs []error) {
	row.Status, row.LocalURL = member.Unreachable, true

	var causes []string
	for n, clientURL := range clientURLs {
		err := errs[n]
		isLocal := m.URLHint(clientURL, nil) != "" // without an error, only a URL like localhost of another machine's member has a hint
		row.LocalURL = row.LocalURL && isLocal
		row.FailedTLS = row.FailedTLS || remote.TLSCause(err) != ""
		if wrong, ok := errors.AsType[*member.WrongClusterError](err); ok && !isLocal { // any etcd may be at localhost
			row.OtherClusterID, row.OtherClusterRevision = wrong.Seen, wrong.Revision
			row.IsFork = wrong.Fork != ""
		}

		cause, problem := i.causeAt(m, clientURL, err)
		causes = append(causes, cause)
		row.Problem = cmp.Or(row.Problem, problem)
	}
	row.Reason = strings.Join(causes, "; ")
	if row.IsFork {
		row.Reason = member.WhyFork
	}
}

// causeAt explains the error at one of a member's client URLs. problem is "" if the error says nothing about the member.
func (i *Inspector) causeAt(m member.Member, clientURL string, err error) (cause string, problem health.Code) {
	cause, problem = remote.Explain(i.Explain, err).Error(), connectionProblem(err)
	if len(m.ClientURLs) > 1 {
		cause = clientURL + ": " + cause
	}
	hint := m.URLHint(clientURL, err)
	if hint == "" || m.ID == 0 { // without an ID, the URL isn't from a member list
		return cause, problem
	}

	// The advertised URL is at fault. Only the problem NoAddress is about the URL.
	if problem != health.NoAddress {
		problem = ""
	}
	return cause + ": " + hint, problem
}

// leadsToProxy reports whether only the asking proxy would answer at a client URL. A member that joins or leaves
// shares the proxy's ports, so that member may answer there.
func (i *Inspector) leadsToProxy(clientURL string) bool {
	return slices.ContainsFunc(i.Endpoints, func(e member.Endpoint) bool {
		return e.URL == clientURL && !e.Changing && (e.Reason == member.UnusedOwnAddress || e.Reason == member.UnusedLoop)
	})
}

// askMember fills the row with the member's answers at one client URL. An error means that the
// member can't be reached there.
func (i *Inspector) askMember(ctx context.Context, clientURL string, m member.Member, row *health.Row) (err error) {
	asked := time.Now()
	dialer := i.InteractiveDialer(m.ServerName)
	c, answer, err := dialer.Probe(ctx, clientURL)
	row.WantsCertificate = dialer.WantsCertificate(ctx, clientURL, answer)
	if err != nil {
		return err
	}
	defer func() {
		dialer.Release(clientURL, &remote.Conn{Client: c, Probed: answer, Member: row.AnsweredBy}, err)
	}()

	row.Version, row.GRPCOnly, row.ClockOffset = answer.Version, answer.Status == 0, clockOffset(answer.Header, asked, time.Now())
	if health.MinorOf(answer.ClusterVersion) != 0 { // a new cluster has "not_decided"
		row.ClusterVersion = answer.ClusterVersion
	}
	if to, err := member.ParseURL(clientURL); err == nil && answer.Certificate != nil {
		row.Certificate = &health.Certificate{NotAfter: answer.Certificate.NotAfter, OtherName: answer.Certificate.VerifyHostname(to.Hostname()) != nil}
	}

	ctx, cancel := context.WithTimeout(ctx, answer.CallsLimit())
	defer cancel()
	status, err := c.Status(ctx, clientURL)
	if remote.IsDenied(err) {
		return i.askWithAuth(ctx, c, clientURL, m, row)
	}
	if err != nil {
		return err
	}
	if err := i.checkIdentity(ctx, c, status.Header, m); err != nil {
		return err
	}

	setAnswered(row, clientURL, m, status.Header)
	if status.Leader != 0 { // without a leader, the read would only wait
		readKey(ctx, c, row)
	}
	fill(row, status)
	return nil
}

// askWithAuth continues askMember at a member that only shows its status to a user.
func (i *Inspector) askWithAuth(ctx context.Context, c *clientv3.Client, clientURL string, m member.Member, row *health.Row) error {
	header, err := remote.Header(ctx, c)
	switch {
	case remote.IsLearner(err): // without a token, none of a learner's answers has a header
		row.Role = health.RoleLearner
		header = &pb.ResponseHeader{MemberId: uint64(m.ID)}
	case err != nil:
		return err
	default:
		if err := i.checkIdentity(ctx, c, header, m); err != nil {
			return err
		}
	}

	setAnswered(row, clientURL, m, header)
	row.Auth = true
	readKey(ctx, c, row)
	if row.Role == health.RoleLearner { // it refuses logins, so askLearner gets its status later
		logInFailed(row, remote.ErrNeedsUser)
		return nil
	}

	// Log in after the read, because without a quorum a login blocks until the time limit.
	var status *clientv3.StatusResponse
	asUser, err := remote.LogIn(ctx, c, i.Login)
	if err == nil {
		status, err = c.Status(asUser, clientURL)
	}
	if err != nil {
		logInFailed(row, err)
		return nil
	}
	fill(row, status)
	row.LaterRevision = 0 // the read was earlier
	return nil
}

// checkIdentity returns an error if a header is from another member than m, or from a fork.
func (i *Inspector) checkIdentity(ctx context.Context, c *clientv3.Client, header *pb.ResponseHeader, m member.Member) error {
	if err := remote.CheckMember(header, m); err != nil || i.Marks == nil {
		return err
	}
	if err := i.Marks.CheckMark(ctx, c.ActiveConnection(), header); errors.As(err, new(*member.WrongClusterError)) {
		return err
	}
	return nil // the member's read shows any other failure
}

// setAnswered records where and how the member has answered.
func setAnswered(r *health.Row, clientURL string, m member.Member, header *pb.ResponseHeader) {
	r.AnsweredBy, r.Revision = member.MemberID(header.GetMemberId()), header.GetRevision()
	r.AnsweredAt, r.Fallback, r.ServerName = clientURL, m.Endpoint, m.ServerName
}

// askLearner gets the status of a learner that requires a user. A learner refuses logins, but accepts the token
// of a voter (server/etcdserver/api/v3rpc/interceptor.go).
func (i *Inspector) askLearner(ctx context.Context, m member.Member, row *health.Row, all health.Rows) {
	voters := all.Voters().Serving()
	if i.Login.Name == "" || len(voters) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, readingTimeout)
	defer cancel()
	if row.Serves {
		row.Reason = ""
	}
	status, err := i.statusWithToken(ctx, &voters[0], row)
	if err == nil {
		err = remote.CheckMember(status.Header, m)
	}
	if err != nil {
		logInFailed(row, err)
		return
	}
	row.NeedsUser = false
	fill(row, status)
}

// statusWithToken logs in at one member, and gets the status of another.
func (i *Inspector) statusWithToken(ctx context.Context, at, of *health.Row) (*clientv3.StatusResponse, error) {
	issuer, err := i.Dialer(at.ServerName).Connect(ctx, at.AnsweredAt)
	if err != nil {
		return nil, err
	}
	defer issuer.Close()
	asUser, err := remote.LogIn(ctx, issuer, i.Login)
	if err != nil {
		return nil, err
	}
	c, err := i.Dialer(of.ServerName).Connect(ctx, of.AnsweredAt)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Status(asUser, of.AnsweredAt)
}

// logInFailed records why the member's status is unknown.
func logInFailed(r *health.Row, err error) {
	r.NeedsUser = remote.IsDenied(err) || errors.Is(err, rpctypes.ErrAuthFailed)
	r.Reason = cmp.Or(r.Reason, remote.Cause(err))
}

// readKey reads a key, like `etcdctl endpoint health` (etcdctl/ctlv3/command/ep_command.go). For a voter, this
// needs a quorum and all the data. It also works during an alarm.
func readKey(ctx context.Context, c *clientv3.Client, r *health.Row) {
	options := []clientv3.OpOption{clientv3.WithCountOnly()} // the key may exist, with a value of any size
	if r.Role == health.RoleLearner {                        // learners don't serve linearizable reads
		ctx, options = clientv3.WithRequireLeader(ctx), append(options, clientv3.WithSerializable())
	}
	answer, err := c.Get(ctx, "health", options...)
	r.Status, r.LaterRevision = member.Unhealthy, (*pb.RangeResponse)(answer).GetHeader().GetRevision()
	r.ReadTerm = (*pb.RangeResponse)(answer).GetHeader().GetRaftTerm()
	switch {
	// etcd checks the permission only after it has confirmed the quorum (Range in
	// server/etcdserver/v3_server.go).
	case err == nil || remote.IsDenied(err):
		r.Status, r.Serves, r.Auth = member.Healthy, true, r.Auth || err != nil
	case errors.Is(err, rpctypes.ErrNoLeader):
		r.Problem, r.Reason = health.NoLeader, health.WhyNoLeader
	case errors.Is(err, remote.ErrNoResponse):
		r.Problem, r.Reason = health.Slow, err.Error()+" to a read that needs a quorum"
	default:
		r.Reason = remote.Cause(err)
	}
}
