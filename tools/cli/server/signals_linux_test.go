package server

import (
	"os"
	"syscall"
	"testing"
	"time"
)

// The test uses SIGWINCH, because that signal cannot end the test's process.
func TestSignalEndsTheSleep(t *testing.T) {
	ended := make(chan struct{})
	go func() {
		sleepUntilSignal(24*time.Hour, []os.Signal{syscall.SIGWINCH})
		close(ended)
	}()
	for deadline := time.After(time.Minute); ; {
		if err := syscall.Kill(os.Getpid(), syscall.SIGWINCH); err != nil {
			t.Fatal(err)
		}
		select {
		case <-ended:
			return
		case <-deadline:
			t.Fatal("the sleep has not ended")
		case <-time.After(time.Millisecond): // try again, because the sleep may not have begun
		}
	}
}
