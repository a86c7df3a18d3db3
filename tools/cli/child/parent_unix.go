//go:build unix

package child

import (
	"os"
	"os/signal"
	"syscall"
	"time"
)

var firstParent = os.Getppid()

// AfterParentExits calls f when the process that has started gregor has ended, except under nohup. It polls, because
// Linux's PR_SET_PDEATHSIG already fires when the starting thread ends.
func AfterParentExits(f func()) {
	if signal.Ignored(syscall.SIGHUP) {
		return
	}
	go func() {
		for os.Getppid() == firstParent {
			time.Sleep(200 * time.Millisecond)
		}
		f()
	}()
}
