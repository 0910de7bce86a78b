//go:build linux

package lives

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"etcdops/scripts/claims/lab"
)

const (
	clientPort  = 2379
	peerPort    = 2380
	metricsPort = 2381

	// waitTimeout limits the wait for a condition, and for a command.
	waitTimeout = time.Minute
	// requestTimeout limits one attempt. A request that was forwarded to a dead leader gets no answer.
	requestTimeout = 3 * time.Second
	retryInterval  = 100 * time.Millisecond
)

// host is a machine that runs etcd or a proxy.
type host struct {
	*site
	*lab.Machine
	name    string       // also of its files
	process *lab.Process // nil after stop
}

func (h *host) url(port int) string { return fmt.Sprintf("http://%s:%d", h.Address, port) }

func (h *host) dataDir() string { return filepath.Join(h.dir, h.name) }

func (h *host) stop(signal syscall.Signal) {
	h.process.Stop(signal)
	h.process = nil
}

// checkProcess fails if the process has ended by itself.
func (h *host) checkProcess() error {
	if h.process == nil || h.process.Running() {
		return nil
	}
	lines := strings.Split(strings.TrimSpace(h.process.Output()), "\n")
	return fmt.Errorf("%s has exited: %s", h.name, lines[len(lines)-1])
}

// run runs "etcdops ARGS" for the host's data directory. It returns stdout, also with an error.
func (h *host) run(ctx context.Context, args ...string) (stdout []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := lab.Command(ctx, h.dir, append([]string{h.etcdops}, args...))
	cmd.Args, cmd.Stderr = append(cmd.Args, "--data-dir="+h.dataDir()), &stderr
	err = h.Do(func() (err error) {
		stdout, err = cmd.Output()
		return err
	})
	typed := "etcdops " + strings.Join(args, " ")
	h.log.Printf("%s: %s: exit code %d", h.name, typed, cmd.ProcessState.ExitCode())
	if err != nil {
		return stdout, fmt.Errorf("%s: %w: %s%s", typed, err, stdout, &stderr)
	}
	return stdout, nil
}

// get returns the body of an HTTP response, whatever its status is.
func (h *host) get(ctx context.Context, port int, path string) (string, error) {
	client := http.Client{Timeout: requestTimeout, Transport: &http.Transport{
		DisableKeepAlives:  true,
		DisableCompression: true,
		DialContext:        func(_ context.Context, _, address string) (net.Conn, error) { return h.Dial(ctx, address) },
	}}
	response, err := client.Get(h.url(port) + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// until retries f until it succeeds. After the timeout or errLostWrite, it returns the last error.
func until(ctx context.Context, timeout time.Duration, f func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := f()
		if err == nil || errors.Is(err, errLostWrite) || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(retryInterval)
	}
}
