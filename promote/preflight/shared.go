package preflight

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdops/discover/health"
	"etcdops/discover/prose"
	"etcdops/discover/quote"
	"etcdops/discover/remote"
	"etcdops/promote"
	"etcdops/promote/etcd"
)

const (
	quotaFlag    = "quota-backend-bytes"
	defaultQuota = 2 << 30 // DefaultQuotaBytes in server/storage/quota.go
	// quotaSlack is how much of the others' quota is enough, because people write 8 GB for 8 GiB.
	quotaSlack = 0.9
	// smallQuota is enough if nobody has chosen the others' quota, and so nobody expects that much data.
	smallQuota = 1e9
	askTimeout = 3 * time.Second // the time limit for one request to a member
)

// unreported are the settings that members must share but don't reveal, with etcd's defaults.
var unreported = [][2]string{
	{"max-request-bytes", "1572864"},
	{"max-txn-ops", "128"},
	{"heartbeat-interval", "100"},
	{"election-timeout", "1000"},
	{"auto-compaction-retention", "0"},
	{"auth-token", "simple"},
}

// sharedSettings compares the settings that all members must share, and lets the new member inherit each setting
// for which it has no value.
func (c *check) sharedSettings(ctx context.Context) {
	members := c.healthy()
	if len(members) == 0 {
		return
	}
	isQuotaKnown := c.quota(members)
	c.inheritV2(ctx, slices.MinFunc(members, byVersion))
	c.auth(ctx, members[0])
	c.certificateUsers(ctx, members)
	for _, one := range unreported {
		c.MustBeEqual = append(c.MustBeEqual, "--"+one[0]+"="+cmp.Or(c.settings[one[0]], one[1]))
	}
	if !isQuotaKnown {
		c.MustBeEqual = append(c.MustBeEqual, "--"+quotaFlag+"="+cmp.Or(c.settings[quotaFlag], strconv.FormatInt(defaultQuota, 10)))
	}
}

func (c *check) inherit(name, value string) {
	if c.Plan.Inherited == nil {
		c.Plan.Inherited = map[string]string{}
	}
	c.Plan.Inherited[name] = value
	c.setPlan(c.Plan)
}

// quota checks the space quota, and reports whether a member has revealed its own. The first member that
// reaches its quota stops all writes, so the new member must not have the smallest quota.
func (c *check) quota(members health.Rows) bool {
	var quotas []int64
	for _, m := range members {
		if m.DBQuota != 0 {
			quotas = append(quotas, limitOf(m.DBQuota))
		}
	}
	if len(quotas) == 0 {
		c.fitsDatabase()
		return false
	}

	minQuota, maxQuota := slices.Min(quotas), strconv.FormatInt(slices.Max(quotas), 10)
	if slices.Max(quotas) == math.MaxInt64 {
		maxQuota = "-1"
	}
	if own := c.settings[quotaFlag]; (own == "" || own == "0") && !c.request.Update && maxQuota != strconv.FormatInt(defaultQuota, 10) {
		c.inherit(quotaFlag, maxQuota)
	}

	enough := int64(quotaSlack * float64(minQuota))
	if minQuota == defaultQuota {
		enough = smallQuota
	}
	switch own := c.ownQuota(); {
	case own < minQuota && own < max(enough, spaceFactor*c.database()):
		c.refuse(prose.F("remove the smaller quota, or add: -- --%s=%s", quotaFlag, maxQuota),
			"%s would have a space quota of %s, but the others have %s: when it is full, writes stop on all members", c.Plan.Name, size(own), size(minQuota))
	case own < minQuota:
		c.note("its space quota of %s is below the others' %s: when it is full, writes stop on all members", size(own), size(minQuota))
	}
	return true
}

// fitsDatabase checks that the member's quota has room for the data.
func (c *check) fitsDatabase() {
	if own := c.ownQuota(); own <= c.database() {
		c.refuse("add the other members' --"+quotaFlag+", after -- or to the proxy's flags",
			"%s would have a space quota of %s, but the database has %s: writes would stop on all members", c.Plan.Name, size(own), size(c.database()))
	}
}

func (c *check) ownQuota() int64 {
	quota, err := strconv.ParseInt(cmp.Or(c.settings[quotaFlag], "0"), 0, 64)
	if err != nil {
		return math.MaxInt64 // nothing to compare: etcd refuses the value
	}
	return limitOf(cmp.Or(quota, defaultQuota))
}

// limitOf returns the number of bytes that a quota allows. A negative one means no limit.
func limitOf(quota int64) int64 {
	if quota < 0 {
		return math.MaxInt64
	}
	return quota
}

func size(bytes int64) string {
	if bytes == math.MaxInt64 {
		return "no limit"
	}
	return humanize.Bytes(uint64(bytes))
}

// inheritV2 makes the new member serve the v2 API if the others do. etcd 3.6 has removed it.
func (c *check) inheritV2(ctx context.Context, m health.Row) {
	if c.settings["enable-v2"] != "" || !hasV2(m.Version) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	switch answer, _ := c.promoter.Follower.Dialer().Get(ctx, m.AnsweredAt, "/v2/stats/self"); {
	case answer.Status != http.StatusOK: // the member doesn't serve the v2 API, or didn't answer
	case c.Plan.AddOnly || hasV2(c.Plan.Binary.Version):
		c.inherit("enable-v2", "true")
	default:
		c.note("%s serves the v2 API, but etcd %s doesn't", m.Name, c.Plan.Binary.Version)
	}
}

func hasV2(version string) bool { return slices.Contains([]string{"3.4", "3.5"}, etcd.Minor(version)) }

// auth checks that clients will still be able to log in. A client may log in at one member and use the token
// at another, so the new member must issue the same kind of token.
func (c *check) auth(ctx context.Context, m health.Row) {
	client, err := c.promoter.Follower.Dialer().Connect(ctx, m.AnsweredAt)
	if err != nil {
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	if plain := slices.IndexFunc(c.promoter.ClientURLs, func(raw string) bool { return !promote.IsSecure(raw) }); c.promoter.AllowClientCertCN && plain >= 0 {
		if status, err := client.AuthStatus(ctx); remote.IsDenied(err) || (err == nil && status.Enabled) {
			c.refuseHere("give these clients a user or a certificate of their own, and restart the proxy without that flag",
				"etcd would refuse clients at %s that don't log in: only the proxy has --allow-client-cert-cn", c.promoter.ClientURLs[plain])
		}
	}

	if c.user.Name == "" {
		return
	}
	login, err := client.Authenticate(ctx, c.user.Name, c.user.Password)
	if err != nil {
		return // auth is disabled, or the request to add the member reports the same error
	}

	theirs, hint := "simple", prose.Text("add: -- --auth-token=simple")
	if strings.Count(login.Token, ".") == 2 { // RFC 7519
		theirs, hint = "jwt", "copy the members' keys, and add their value: -- --auth-token=jwt,pub-key=FILE,priv-key=FILE,sign-method=METHOD"
	}
	if ours, _, _ := strings.Cut(cmp.Or(c.settings["auth-token"], "simple"), ","); ours != theirs {
		c.refuseHere(hint, "%s would refuse the other members' auth tokens: they use %s tokens, but it would use %s tokens", c.Plan.Name, theirs, ours)
	}
}

// certificateUsers warns if the new member would refuse clients that log in with their certificate at another member.
func (c *check) certificateUsers(ctx context.Context, members health.Rows) {
	if c.settings["client-cert-auth"] != "" || !hasHTTPS(c.promoter.GRPCURLs(c.Plan)) {
		return
	}
	i := slices.IndexFunc(members, func(m health.Row) bool { return c.takesUserFromCertificate(ctx, m.AnsweredAt) })
	if i < 0 {
		return
	}
	c.Plan.ProposedFlags = []string{"--client-cert-auth"}
	if c.settings["trusted-ca-file"] == "" {
		c.Plan.ProposedFlags = append(c.Plan.ProposedFlags, "--trusted-ca-file="+c.findCA(handshake{}, ""))
	}
	c.note("%s will refuse clients that log in by certificate, unlike %s; to accept them, add after --: `%s`",
		c.Plan.Name, members[i].Name, quote.Shell(c.Plan.ProposedFlags...))
}

// takesUserFromCertificate reports whether a member takes the user from a client's certificate. It reads a key with the
// proxy's certificate, and without a login. With auth, a member that ignores certificates answers "user name is empty".
// Any other member checks the permissions, even of an empty common name.
func (c *check) takesUserFromCertificate(ctx context.Context, clientURL string) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	client, err := c.promoter.Follower.Dialer().Connect(ctx, clientURL)
	if err != nil {
		return false
	}
	defer client.Close()
	if _, err := client.Get(ctx, "health", clientv3.WithSerializable(), clientv3.WithCountOnly()); err != nil {
		return errors.Is(err, rpctypes.ErrPermissionDenied)
	}
	_, err = client.Authenticate(ctx, "", "") // shows whether auth is enabled; etcd 3.4 has no AuthStatus
	return errors.Is(err, rpctypes.ErrAuthFailed)
}
