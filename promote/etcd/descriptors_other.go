//go:build !linux

package etcd

import (
	"errors"
	"sync"
	"time"
)

// ResetGateway ends etcd's open JSON calls, but only on Linux.
func (p *Process) ResetGateway(string) error { return errors.ErrUnsupported }

// DisconnectClients makes etcd's stop short, but only on Linux.
func (p *Process) DisconnectClients(time.Duration, *sync.Mutex) error { return errors.ErrUnsupported }

func (p *Process) onlyWaitsForPeers() bool { return false }
