//go:build !linux

package dial

import (
	"net"
	"syscall"
	"time"
)

func setUserTimeout(*net.TCPConn, time.Duration) {}

func awaitsReply(syscall.RawConn) bool { return false }
