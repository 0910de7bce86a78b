package remote

import (
	"regexp"
	"strconv"
	"strings"

	"etcdops/discover/member"
)

// The kinds of etcd's alarms.
const (
	AlarmNoSpace = "NOSPACE"
	AlarmCorrupt = "CORRUPT"
)

// Alarm stops the writes of a whole cluster until it is disarmed, even if its member has been removed.
type Alarm struct {
	Kind   string
	Member member.MemberID // 0 if etcd doesn't know whose data is wrong
}

// String returns the kind and the member's ID.
func (a Alarm) String() string { return strings.TrimSpace(a.Kind + " " + a.Member.String()) }

// MarshalText implements encoding.TextMarshaler.
func (a Alarm) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. The ID may be missing.
func (a *Alarm) UnmarshalText(text []byte) error {
	kind, hex, _ := strings.Cut(string(text), " ")
	id, _ := strconv.ParseUint(hex, 16, 64)
	*a = Alarm{kind, member.MemberID(id)}
	return nil
}

// alarmText matches an AlarmMember in the errors of a status response
// (server/etcdserver/api/v3rpc/maintenance.go). The white space varies.
var alarmText = regexp.MustCompile(`^(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)`)

// ParseAlarms returns the alarms among the errors of a status response.
func ParseAlarms(errors []string) (alarms []Alarm) {
	for _, text := range errors {
		if parts := alarmText.FindStringSubmatch(text); parts != nil {
			id, _ := strconv.ParseUint(parts[1], 10, 64)
			alarms = append(alarms, Alarm{parts[2], member.MemberID(id)})
		}
	}
	return alarms
}
