//go:build !linux

package consume

import (
	"errors"
	"io"
	"time"
)

// pipe is never found, because only Linux lets the writer of a pipe count the unread bytes.
type pipe struct{}

func pipeOf(io.Writer) (pipe, bool) { return pipe{}, false }

func (pipe) unread() (int, error) { return 0, errors.ErrUnsupported }

func (pipe) awaitClose(time.Duration) bool { return false }
