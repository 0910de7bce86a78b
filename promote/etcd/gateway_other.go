//go:build !linux

package etcd

import "errors"

// ResetGateway ends etcd's open JSON calls, but only on Linux.
func (p *Process) ResetGateway(string) error { return errors.ErrUnsupported }
