package storage

import (
	"errors"
	"syscall"
	"testing"

	"go.uber.org/zap"
)

// etcd's backend commits in a goroutine of its own, and calls Fatal there if the disk is full.
func TestFatalOnlyEndsTheGoroutine(t *testing.T) {
	result := make(fatalErrors, 1)
	go zap.NewNop().WithOptions(zap.WithFatalHook(result)).Fatal("failed to commit tx", zap.Error(syscall.ENOSPC))
	if err := <-result; !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v", err)
	}
}
