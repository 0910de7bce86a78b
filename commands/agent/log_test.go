package agent

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Only a few of the repeated lines are logged. Other lines aren't suppressed.
func TestLogIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		h := &limitedLog{Handler: slog.NewTextHandler(&out, nil)}
		log := slog.New(h)
		for i := range 1000 {
			log.Warn("refused", "reason", "loop", "n", i)
		}
		log.Warn("refused", "reason", "readonly")
		log.Warn("endpoint down")
		for i := range 2 * logBurst {
			log.Warn("endpoint dropped", "member", "m1", "url", i)
		}
		time.Sleep(logInterval + time.Second)
		log.Warn("refused", "reason", "loop", "n", "new")
		h.flush(t.Context())
		want := []string{`msg=refused reason=readonly`, `msg="endpoint down"`}
		for i := range 2 * logBurst {
			want = append(want, fmt.Sprintf("member=m1 url=%d\n", i))
		}
		for i := range logBurst {
			want = append(want, fmt.Sprintf("msg=refused reason=loop n=%d\n", i))
		}
		want = append(want, fmt.Sprintf("reason=loop n=999 suppressed=%d", 999-logBurst), "reason=loop n=new")
		for _, line := range want {
			if strings.Count(out.String(), line) != 1 {
				t.Errorf("want this line exactly once: %s", line)
			}
		}
		if got := strings.Count(out.String(), "\n"); got != len(want) {
			t.Errorf("%d lines, want %d:\n%s", got, len(want), out.String())
		}
	})
}
