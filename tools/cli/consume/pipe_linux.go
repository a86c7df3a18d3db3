package consume

import (
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// pipe is the descriptor of a pipe's writing end.
type pipe int

// pipeOf reports whether the output is a pipe whose state can be read.
func pipeOf(out io.Writer) (pipe, bool) {
	file, isFile := out.(*os.File)
	if !isFile {
		return 0, false
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return 0, false
	}
	return pipe(file.Fd()), true
}

// unread returns the number of bytes in the pipe, also after its reader has exited.
func (p pipe) unread() (int, error) {
	count, err := unix.IoctlGetUint32(int(p), unix.TIOCINQ)
	return int(count), err
}

// awaitClose reports whether the pipe has no reader, or loses the last one within the timeout.
func (p pipe) awaitClose(timeout time.Duration) bool {
	fds := []unix.PollFd{{Fd: int32(p)}}
	_, _ = unix.Ppoll(fds, new(unix.NsecToTimespec(int64(timeout))), nil) // a signal only shortens the wait
	return fds[0].Revents != 0
}
