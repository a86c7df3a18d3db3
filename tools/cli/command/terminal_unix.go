//go:build unix

package command

import (
	"os"

	"golang.org/x/sys/unix"
)

// belongsToScript reports whether this process has only inherited its terminal. An interactive shell makes each typed
// command the leader of the foreground process group. The commands of a script and background jobs are not.
func belongsToScript(terminal *os.File) bool {
	leader, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && leader != os.Getpid()
}
