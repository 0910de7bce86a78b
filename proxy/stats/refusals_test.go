package stats

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestRefusals(t *testing.T) {
	var log bytes.Buffer
	r := &Refusals{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	r.Refuse(Readonly, "PUT /v2/keys/foo?value=secret", "10.0.0.1:1")
	r.Refuse(TLSHandshake, "TLS handshake: no certificate", "10.0.0.1:2")
	for _, want := range []string{
		`msg=refused reason=readonly request="PUT /v2/keys" client=10.0.0.1:1`,
		`msg=refused reason="TLS handshake: no certificate" client=10.0.0.1:2`,
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%s is not in the log:\n%s", want, log.String())
		}
	}
	for reason := range numReasons {
		want := int64(0)
		if reason == Readonly || reason == TLSHandshake {
			want = 1
		}
		if n := r.Counts[reason].Load(); n != want {
			t.Errorf("%v: counted %d, want %d", reason, n, want)
		}
	}
}
