//go:build linux

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Transcript records the steps of a seed. It is safe for concurrent use.
type Transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

// Printf adds an entry with the time of day, which etcd's logs also have.
func (t *Transcript) Printf(format string, args ...any) {
	entry := strings.ReplaceAll(strings.TrimSpace(fmt.Sprintf(format, args...)), "\n", "\n        ")
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(&t.text, "    %s %s\n", time.Now().Format("15:04:05.000"), entry)
}

func (t *Transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// KeepLogs copies the logs in dir and the transcript to a new temporary directory, and returns its path.
func (t *Transcript) KeepLogs(dir string, seed int) (string, error) {
	kept, err := os.MkdirTemp("", fmt.Sprintf("claims-seed-%d-", seed))
	if err != nil {
		return "", err
	}
	errs := []error{os.WriteFile(filepath.Join(kept, "steps.log"), []byte(t.String()), 0o600)}
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, path := range logs {
		text, err := os.ReadFile(path)
		errs = append(errs, err, os.WriteFile(filepath.Join(kept, filepath.Base(path)), text, 0o600))
	}
	return kept, errors.Join(errs...)
}
