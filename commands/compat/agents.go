package compat

import (
	"reflect"
	"regexp"
	"strings"
	"time"

	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
)

// This file reads the answers of agents up to 0.3.0, which have texts where today's have codes. The texts
// are those of the releases: don't change them with today's wording.

// ErrorCode returns the control.ErrorCode for the text of an error, or "".
func ErrorCode(text string) string {
	switch {
	case text == "the proxy is exiting, and didn't answer":
		return "exiting"
	case text == "this process is starting or stopping":
		return "not_open"
	case strings.HasSuffix(text, " commands are already listening to this proxy"):
		return "too_many_listeners"
	}
	return ""
}

// IsMember reports whether the mode in an agent's status is that of a member.
func IsMember(mode string) bool { return strings.HasPrefix(mode, "member ") }

// CompleteEvidence adds what these agents don't report.
func CompleteEvidence(e *health.Evidence) {
	e.At, e.Depth = time.Now(), health.DepthStatus
	for n := range e.Members {
		m := &e.Members[n]
		// With an alarm, they don't read. The log grows slowly then, so a member that follows it is close to the leader.
		leader := e.Members.Leader()
		servesDespiteAlarm := func() bool {
			return len(m.Alarms) > 0 && m.Problem != health.NoLeader && leader != nil && m.RaftAppliedIndex+100 >= leader.RaftIndex
		}
		m.Serves = m.Status == member.Healthy || servesDespiteAlarm()
		if m.Reason == "connection refused" {
			m.Problem = health.Stopped
		}
	}
}

// command matches the commands in these agents' hints, which end with their clause.
var command = regexp.MustCompile(`(: |see |run )((?:etcdops|etcdctl|curl|dig|journalctl|kill|ls|openssl|rm|sed|systemctl) [^;]*)`)

// MarkCommands marks the commands in each prose.Text of an answer, which must be a pointer.
func MarkCommands(answer any) { markCommands(reflect.ValueOf(answer)) }

func markCommands(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		markCommands(v.Elem())
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			markCommands(field)
		}
	case kind == reflect.Slice:
		for i := range v.Len() {
			markCommands(v.Index(i))
		}
	case v.CanSet() && v.Type() == reflect.TypeFor[prose.Text]():
		v.SetString(command.ReplaceAllString(string(prose.Of(v.String())), "$1`$2`"))
	}
}
