package director

import (
	"slices"
	"strings"
	"testing"
	"time"

	"etcdops/proxy/policy"
	"etcdops/proxy/stats"
)

// resultOf returns the result that these words describe.
func resultOf(text string) *Result {
	words := strings.Fields(text)
	has := func(word string) bool { return slices.Contains(words, word) }
	ends := map[string]End{
		"answered": Answered, "truncated": Truncated, "not-connected": NotConnected, "interrupted": Interrupted,
		"looped": Looped, "no-api": NoAPI, "misdirected": Misdirected,
	}
	r := &Result{Endpoint: &Endpoint{}, End: ends[words[0]], IsSent: has("sent"), IsReplayable: !has("streamed"), HasResponded: has("responded")}
	if has("proof") {
		r.Proof = &policy.Proof{FailFast: has("fail-fast")}
	}
	return r
}

func TestVerdicts(t *testing.T) {
	for attempts, want := range map[string]struct{ read, write Verdict }{ // the verdict is for the last attempt
		"not-connected":                              {Retry, Retry},
		"looped":                                     {Retry, Retry},
		"looped streamed":                            {Fail, Fail},
		"interrupted":                                {Retry, Retry},
		"interrupted streamed":                       {Fail, Fail},
		"interrupted sent":                           {Retry, Fail},
		"interrupted sent streamed":                  {Fail, Fail},
		"interrupted sent responded":                 {Fail, Fail},
		"interrupted, interrupted sent":              {Retry, Fail},
		"interrupted sent, interrupted sent":         {Fail, Fail},
		"answered sent":                              {Deliver, Deliver},
		"answered sent proof":                        {Retry, Retry},
		"answered sent proof streamed":               {Deliver, Deliver},
		"answered sent proof responded":              {Deliver, Deliver},
		"answered sent proof, interrupted sent":      {Retry, Fail},
		"truncated sent":                             {Deliver, Deliver},
		"no-api":                                     {Retry, Retry},
		"no-api sent":                                {Retry, Deliver},
		"no-api, no-api, no-api":                     {Deliver, Deliver},
		"misdirected sent":                           {Retry, Deliver},
		"interrupted sent, no-api, interrupted sent": {Fail, Fail},
	} {
		for path, want := range map[string]Verdict{"/kv/range": want.read, "/kv/put": want.write} {
			var h retries
			var got Verdict
			for attempt := range strings.SplitSeq(attempts, ",") {
				got, _ = h.decide(classOf(path), resultOf(attempt), circumstances{now: epoch, timeLeft: forever, hasSubstitute: true, endpoints: 2})
			}
			if got != want {
				t.Errorf("%s, %s: got %v, want %v", path, attempts, got, want)
			}
		}
	}
}

func TestBackoffEnds(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		result      string
		at          circumstances
		total       time.Duration
		isExhausted bool
	}{
		"a dropped proposal":          {"answered proof", circumstances{timeLeft: forever}, 1575 * ms, true},
		"the client demands a leader": {"answered proof fail-fast", circumstances{timeLeft: forever}, 375 * ms, true},
		"a near deadline":             {"answered proof", circumstances{timeLeft: 100 * ms}, 75 * ms, false},
		"a lasting error":             {"answered proof", circumstances{timeLeft: forever, isCoolingDown: true}, 0, true},
	} {
		h, at, verdict, isExhausted := retries{notBefore: epoch}, test.at, Retry, false
		for verdict == Retry {
			at.now, at.timeLeft = h.notBefore, test.at.timeLeft-h.notBefore.Sub(epoch)
			verdict, isExhausted = h.decide(classOf("/kv/put"), resultOf(test.result), at)
		}
		if total := at.now.Sub(epoch); total != test.total || isExhausted != test.isExhausted {
			t.Errorf("%s: retried for %v; exhausted: %v", name, total, isExhausted)
		}
	}
}

// A lost read stays "unanswered" in the metrics, even if the next member refuses the connection.
func TestRetryKeepsFirstCause(t *testing.T) {
	var h retries
	for _, attempt := range []string{"interrupted sent", "not-connected"} {
		h.decide(classOf("/kv/range"), resultOf(attempt), circumstances{})
	}
	if h.cause != stats.Unanswered {
		t.Errorf("got %v", h.cause)
	}
}
