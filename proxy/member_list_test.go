package proxy

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"etcdops/discover/member"
)

// A command's refresh has seen a recovery, and the survivor has stopped before the proxy's own refresh.
func TestFailedRefreshBringsANewerList(t *testing.T) {
	var err error
	list := member.List{At: time.Now(), Members: one("http://old:2379")()}
	l := NewMemberList(time.Minute, slog.New(slog.DiscardHandler))
	l.Source = refreshFunc(func(context.Context) (member.List, error) { return list, err })
	l.Refresh(t.Context())

	list, err = member.List{At: list.At.Add(time.Second), Members: one("http://survivor:2379")()}, errors.New("no member answers")
	l.Refresh(t.Context())
	if status := l.Status(); status.Endpoints[0].URL != "http://survivor:2379" || status.RefreshError == "" {
		t.Errorf("got %+v", status)
	}
}
