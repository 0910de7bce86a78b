package console

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWait(t *testing.T) {
	behind := func(n int) error { return fmt.Errorf("m3 is %d,000 entries behind", 100-n) }
	for name, test := range map[string]struct {
		attempt        func(ctx context.Context, n int) error
		stdout, stderr string
		took           time.Duration
	}{
		"at once": {func(context.Context, int) error { return nil }, "0", "", 0},
		"later": {func(_ context.Context, n int) error {
			return []error{errors.New("m2 is down"), errors.New("m3 is down"), errors.New("m3 is down"), nil}[n]
		}, "3", "waiting: m2 is down\nwaiting: m3 is down\n", 3 * time.Second},
		"never": {
			func(_ context.Context, n int) error { return behind(n) }, "15",
			"waiting: m3 is 100,000 entries behind\nwaiting: m3 is 90,000 entries behind\nstopped waiting after 15.5s\n", 15500 * time.Millisecond,
		},
		"an attempt hangs": {func(ctx context.Context, n int) error {
			if n > 0 {
				<-ctx.Done()
			}
			return behind(n)
		}, "0", "waiting: m3 is 100,000 entries behind\nstopped waiting after 15.5s\n", 15500 * time.Millisecond},
		"final": {func(context.Context, int) error { return Permanent(errors.New("wrong password")) }, "0", "", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var stdout, stderr strings.Builder
			var results []error
			began, c := time.Now(), Console{Stdout: &stdout, Stderr: &stderr}
			err := c.Wait(t.Context(), 15500*time.Millisecond, func(ctx context.Context, c Console) error {
				fmt.Fprint(c.Stdout, len(results))
				results = append(results, test.attempt(ctx, len(results)))
				return results[len(results)-1]
			})
			if stdout.String() != test.stdout || stderr.String() != test.stderr || time.Since(began) != test.took || (err == nil) != (results[len(results)-1] == nil) {
				t.Errorf("%s: %v after %v, %q, %q", name, err, time.Since(began), &stdout, &stderr)
			}
		})
	}
}

func TestWatchContinuesAfterErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		c := Console{Stdout: &out, Stderr: &out}
		c.SetColor(ColorNever)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		began := time.Now()
		err := c.Watch(ctx, "", func(_ context.Context, c Console) error {
			if time.Since(began) == 2*time.Second {
				return Fail(ExitNoProxy, errors.New("no proxy"), "start it")
			}
			fmt.Fprintln(c.Stdout, time.Since(began))
			return nil
		})
		if code := c.Report("", err, ""); code != ExitInterrupted || out.String() != "0s\n\netcdops: no proxy\nhint: start it\n\n4s\n\n" {
			t.Errorf("exit code %d, %q", code, &out)
		}
	})
}
