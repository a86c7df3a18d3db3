//go:build !linux

package ktls

import (
	"errors"
	"syscall"
)

// Start fails, because gregor uses kernel TLS only on Linux.
func Start(syscall.RawConn, Key) error { return errors.ErrUnsupported }

// NotifyClose does nothing, because Start never succeeds.
func NotifyClose(syscall.RawConn) {}
