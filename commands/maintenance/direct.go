package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/member"
	"etcdops/discover/remote"
)

// balancerTries is how many connections are made to get past a load balancer to a member, and how many calls on
// one connection must then reach that member.
const balancerTries = 20

// Direct is the Caller that connects to the members itself. Each call has its own connection and login, so no
// token expires during a long run.
type Direct struct {
	Access remote.Access
	List   member.List // the member list, which has the names to expect in certificates
}

// Call implements Caller.
func (d Direct) Call(ctx context.Context, r Request) (answer Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Operation.Timeout())
	defer cancel()
	s, err := d.open(ctx, r)
	if err != nil {
		return Answer{}, remote.Explain(d.Access.Explain, err)
	}
	defer s.client.Close()
	answer, err = s.do(ctx)
	if remote.IsDenied(err) {
		err = ErrNotRoot
	}
	return answer, err
}

// Snapshot writes the snapshot of the request's member. It takes as long as bytes arrive: see ErrStalled.
func (d Direct) Snapshot(ctx context.Context, r Request, to io.Writer) error {
	s, err := d.open(ctx, r)
	if err != nil {
		return remote.Explain(d.Access.Explain, err)
	}
	defer s.client.Close()

	// Older members don't translate the errors of package auth for this call (server/etcdserver/api/v3rpc/maintenance.go).
	if err = s.snapshot(ctx, to); err != nil && (remote.IsDenied(err) || strings.HasPrefix(err.Error(), "auth: ")) {
		return ErrNotRoot
	}
	return err
}

// ServerName returns the name that the certificate at a URL must have, or "" for its host.
func (d Direct) ServerName(url string) (name string) {
	for _, m := range slices.Concat(d.List.Members, d.List.Fallbacks) {
		if slices.Contains(m.ClientURLs, url) {
			name = cmp.Or(name, m.ServerName)
		}
	}
	return remote.ForName(d.Access.TLS, name).ServerName
}

// session is a request with its connection.
type session struct {
	Request
	client *clientv3.Client
}

// open connects to the request's member, unless the pool has a connection at which that member has answered.
func (d Direct) open(ctx context.Context, r Request) (*session, error) {
	dialer := d.Access.Dialer(d.ServerName(r.URL)).Pinned()
	dialer.ClusterID = r.ClusterID
	kept := dialer.Reuse(r.URL)
	if kept != nil && kept.Member == r.Member && r.ClusterID != 0 { // etcd's grpc-proxy gives a list without that ID
		return &session{r, kept.Client}, nil
	} else if kept != nil {
		_ = kept.Close()
	}

	for range balancerTries {
		client, err := dialer.Connect(ctx, r.URL)
		if err != nil {
			return nil, err
		}
		s := &session{r, client}
		err = s.identify(ctx)
		if err == nil {
			return s, nil
		}
		_ = client.Close()
		if !errors.Is(err, remote.ErrOtherMember) {
			return nil, err
		}
	}
	return nil, ErrBalanced
}

// identify returns an error unless the member itself answers.
func (s *session) identify(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if s.Operation == Snapshot || s.Operation == Transact { // any member will do, so it may be behind a proxy
		header, err := remote.Header(ctx, s.client)
		return cmp.Or(err, remote.CheckMember(header, member.Member{ClusterID: s.ClusterID, ID: s.Member}))
	}

	header, isProxy, err := remote.Identify(ctx, s.client)
	switch {
	case isProxy:
		return ErrBalanced
	case err != nil:
		return err
	}
	return remote.CheckMember(header, member.Member{ClusterID: s.ClusterID, ID: s.Member})
}

// logIn returns the context for calls as the request's user.
func (s *session) logIn(ctx context.Context) (context.Context, error) {
	if s.User.Name == "" {
		return ctx, nil
	}
	asUser, err := remote.LogIn(ctx, s.client, s.User)
	if errors.Is(err, rpctypes.ErrAuthNotEnabled) {
		return ctx, nil
	}
	return asUser, err
}

func (s *session) do(ctx context.Context) (answer Answer, _ error) {
	if s.Operation == ProbeWrites {
		return s.probeWrites(ctx)
	}
	asUser, err := s.logIn(ctx)
	if err != nil {
		return answer, err
	}

	c, lease := s.client, clientv3.LeaseID(s.Lease)
	switch s.Operation {
	case Check:
		err = s.check(asUser)
	case Compact:
		_, err = c.Compact(asUser, s.Revision, clientv3.WithCompactPhysical())
		if errors.Is(err, rpctypes.ErrCompacted) { // etcd has waited all the same (compactBarrier in server/storage/mvcc/kvstore.go)
			err = nil
		}
	case Defragment:
		answer.Took, err = s.defragment(asUser)
		if err == nil {
			answer.Size = s.size(ctx)
		}
	case MoveLeader:
		_, err = c.MoveLeader(asUser, uint64(s.Successor))
	case Disarm:
		err = s.disarm(asUser)
	case GrantLease: // clientv3 can't choose the ID
		_, err = pb.NewLeaseClient(c.ActiveConnection()).LeaseGrant(asUser, &pb.LeaseGrantRequest{ID: s.Lease, TTL: int64(s.TTL.Seconds())})
	case RenewLease:
		_, err = c.KeepAliveOnce(asUser, lease)
	case RevokeLease:
		_, err = c.Revoke(asUser, lease)
	case ReadLease:
		var left *clientv3.LeaseTimeToLiveResponse
		if left, err = c.TimeToLive(asUser, lease); err == nil {
			answer.Exists, answer.TTL = left.GrantedTTL > 0, time.Duration(left.TTL)*time.Second
		}
	default:
		err = fmt.Errorf("unknown operation %q", s.Operation)
	}
	return answer, err
}

// snapshot needs its own timeout, because a member still answers PINGs while its disk hangs. If it can't read its file, it
// sends empty messages without end (Snapshot in server/etcdserver/api/v3rpc/maintenance.go).
func (s *session) snapshot(ctx context.Context, to io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() { cancel(ErrStalled) })
	defer stall.Stop()

	asUser, err := s.logIn(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	response, err := s.client.SnapshotWithVersion(asUser)
	if err == nil {
		defer response.Snapshot.Close()
		_, err = io.Copy(stallWriter{to, stall}, response.Snapshot)
	}
	if err == nil || errors.As(err, new(*fs.PathError)) { // the writer's
		return err
	}
	return cmp.Or(context.Cause(ctx), remote.ExplainCall(ctx, err))
}

// stallWriter restarts a timer after each write. The time of the write doesn't count, because that is our own disk's.
type stallWriter struct {
	to    io.Writer
	timer *time.Timer
}

func (w stallWriter) Write(p []byte) (int, error) {
	w.timer.Stop()
	defer w.timer.Reset(stallTimeout)
	return w.to.Write(p)
}

// probeWrites lists the alarms. It only logs in if the member requires that, because a login goes through the log too.
// An error means that the member has refused the user, which says nothing about writes.
func (s *session) probeWrites(ctx context.Context) (_ Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if !s.ByDeletion {
		_, err = s.client.AlarmList(ctx)
	}
	switch {
	case s.ByDeletion, remote.IsDenied(err) && s.User.Name == "":
		// etcd only checks the permission for a deletion when it applies the entry. This range can't contain a key.
		if _, err = s.client.Delete(ctx, "b", clientv3.WithRange("a")); remote.IsDenied(err) {
			err = nil
		}
	case remote.IsDenied(err):
		var asUser context.Context
		if asUser, err = remote.LogIn(ctx, s.client, s.User); err == nil {
			_, err = s.client.AlarmList(asUser)
		}
	}
	if err == nil || remote.IsDenied(err) || errors.Is(err, rpctypes.ErrAuthFailed) {
		return Answer{}, err
	}
	return Answer{Failure: remote.Cause(err)}, nil
}

// check finds a load balancer that chooses a member for each call, and a user without the root role.
func (s *session) check(ctx context.Context) error {
	errs := make([]error, balancerTries)
	var all sync.WaitGroup
	for n := range errs { // at once, because the member may be far away
		all.Go(func() { _, errs[n] = s.status(ctx) })
	}
	all.Wait()
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	_, err := s.client.RoleList(ctx) // this call needs the same role as Defragment, and changes nothing
	return err
}

func (s *session) status(ctx context.Context) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, err := s.client.Status(ctx, s.URL)
	if err == nil && member.MemberID(status.Header.GetMemberId()) != s.Member {
		err = ErrBalanced
	}
	return status, err
}

func (s *session) defragment(ctx context.Context) (time.Duration, error) {
	switch status, err := s.status(ctx); {
	case err != nil:
		return 0, err
	case member.MemberID(status.Leader) == s.Member && !s.MayLead:
		return 0, ErrLeads
	}
	began := time.Now()
	_, err := s.client.Defragment(ctx, s.URL)
	return time.Since(began), err
}

// size returns the size of the member's file, or 0. It logs in again, because the token may have expired.
func (s *session) size(ctx context.Context) int64 {
	asUser, err := s.logIn(ctx)
	if err != nil {
		return 0
	}
	status, err := s.status(asUser)
	if err != nil {
		return 0
	}
	return status.DbSize
}

func (s *session) disarm(ctx context.Context) error {
	list, err := s.client.AlarmList(ctx)
	if err != nil {
		return err
	}
	for _, alarm := range list.Alarms {
		if alarm.Alarm != pb.AlarmType_NOSPACE {
			continue
		}
		if _, err := s.client.AlarmDisarm(ctx, (*clientv3.AlarmMember)(alarm)); err != nil {
			return err
		}
	}
	return nil
}
