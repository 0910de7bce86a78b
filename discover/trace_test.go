package discover

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
)

var traceDir = flag.String("traces", "", "each test at a fakeSite writes its trace to a file in `DIR`; see scripts/compare-traces")

// trace records all that can be seen of the calls at a fakeSite: their results, the cluster file, the log from INFO up,
// whom they ask when, and the simulated time. It only uses the exported API, so two commits can be compared.
type trace struct {
	dataDir string
	varying *regexp.Regexp // more text that chance decides, and that is left out; may be nil

	mu          sync.Mutex
	text        strings.Builder
	began       time.Time                // when the current call began
	asked       map[string]time.Duration // when it first connected to each address
	readAt      []string                 // where it has made reads that need a quorum
	connections int                      // of all calls; gRPC reconnects after random pauses, so the number varies
}

func newTrace(t *testing.T) *trace {
	t.Helper()
	tr := &trace{dataDir: t.TempDir(), asked: map[string]time.Duration{}}
	if *traceDir == "" {
		return tr
	}
	file, err := os.OpenFile(filepath.Join(*traceDir, strings.ReplaceAll(t.Name(), "/", "-")), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		defer file.Close()
		// When the wait for a bootstrap ends, chance decides whether the registry is read once more.
		steady := strings.NewReplacer(tr.dataDir, "DIR", "registered, no response in time", "registered")
		text := steady.Replace(tr.text.String())
		if tr.varying != nil {
			text = tr.varying.ReplaceAllString(text, "")
		}
		fmt.Fprintf(file, "%sconnections %d\n", text, tr.connections)
	})
	return tr
}

// Write adds text to the trace.
func (tr *trace) Write(text []byte) (int, error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.text.Write(text)
}

func (tr *trace) note(values ...any) { fmt.Fprintln(tr, values...) }

func (tr *trace) logger() *slog.Logger {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(tr, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

func (tr *trace) connects(address string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.connections++
	if _, isAsked := tr.asked[address]; !isAsked {
		tr.asked[address] = time.Since(tr.began)
	}
}

func (tr *trace) reads(address string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.readAt = append(tr.readAt, address)
}

// call runs a function, and records what it has done. The function returns its results.
func (tr *trace) call(name string, run func() []any) {
	if *traceDir == "" {
		run()
		return
	}
	tr.note(name)
	tr.mu.Lock()
	tr.began, tr.asked, tr.readAt = time.Now(), map[string]time.Duration{}, nil
	tr.mu.Unlock()

	for _, result := range run() {
		tr.note("  result:", describe(result))
	}
	synctest.Wait() // for connections that gRPC has begun in the background
	tr.note("  took:", time.Since(tr.began))
	for _, address := range slices.Sorted(maps.Keys(tr.asked)) {
		tr.note("  asked:", address, "after", tr.asked[address])
	}
	tr.note("  reads:", slices.Sorted(slices.Values(tr.readAt)))
	tr.note("  file:", tr.file())
}

// file returns the content of the cluster file, or "".
func (tr *trace) file() string {
	content, _ := os.ReadFile(filepath.Join(tr.dataDir, "proxy", "cluster"))
	return string(content)
}

// describe returns a value with all that a caller can use.
func describe(value any) string {
	err, isError := value.(error)
	if !isError {
		return fmt.Sprintf("%+v", value)
	}
	text := string(prose.OfError(err))
	for _, kind := range []error{ErrNoCluster, ErrDisagree, ErrOtherPort, ErrCannotForward, ErrPeerScheme, context.DeadlineExceeded} {
		if errors.Is(err, kind) {
			text += fmt.Sprintf(" [is %q]", kind)
		}
	}
	if removed, ok := errors.AsType[*member.OnlyRemovedError](err); ok {
		text += fmt.Sprintf(" [%+v]", *removed)
	}
	return text
}

func (tr *trace) refresh(ctx context.Context, f *Follower) (list member.List, err error) {
	tr.call("Refresh", func() []any {
		list, err = f.Refresh(ctx)
		return []any{list, err, f.Source(), f.Failure()}
	})
	return list, err
}

func (tr *trace) refreshAll(ctx context.Context, f *Follower, login remote.Credentials) (list member.List, err error) {
	tr.call("RefreshAll "+login.Name, func() []any {
		list, err = f.RefreshAll(ctx, login, false)
		return []any{list, err, f.Source(), f.Failure()}
	})
	return list, err
}

func (tr *trace) accept(ctx context.Context, f *Follower, id member.ClusterID) (err error) {
	tr.call("Accept "+id.String(), func() []any {
		err = f.Accept(ctx, id)
		return []any{f.Last(), err, f.Source(), f.Failure()}
	})
	return err
}

func (tr *trace) lastFor(ctx context.Context, f *Follower, login remote.Credentials) (list member.List, err error) {
	tr.call("LastFor "+login.Name, func() []any {
		list, err = f.LastFor(ctx, login)
		return []any{list, err}
	})
	return list, err
}

func (tr *trace) foreign(ctx context.Context, f *Follower, list member.List, login remote.Credentials) (clusters []member.Foreign) {
	tr.call("Foreign "+login.Name, func() []any {
		clusters = f.Foreign(ctx, list, login, false)
		return []any{clusters}
	})
	return clusters
}

func (tr *trace) resolve(ctx context.Context, config Config) (r *Resolution, err error) {
	tr.call("Resolve", func() []any {
		r, err = Resolve(ctx, config)
		report, _ := json.Marshal(r)
		precedence, _ := json.Marshal(TryPrecedence(ctx, config)(r))
		return []any{r.List(), err, string(report), r.Foreign, r.Stray, len(r.Errors()), r.Explained(), string(precedence)}
	})
	return r, err
}
