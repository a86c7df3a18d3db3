//go:build unix

package node

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// The signals that suspend and continue a process.
const (
	PauseSignal  = syscall.SIGSTOP
	ResumeSignal = syscall.SIGCONT
)

// Pause suspends the process with SIGSTOP. Its connections stay open and get no
// answer.
func (s *Server) Pause() error {
	_, limited := s.sw.Machine.(limitedSystem)
	simulated := s.sw.Machine != nil && !limited
	if err := s.Signal(PauseSignal); err != nil || simulated {
		return err
	}
	// One thread gets the signal and stops the others. On a busy machine they go on until that thread runs.
	for anyThreadRuns(s.PID()) {
		time.Sleep(time.Millisecond)
	}
	return nil
}

// anyThreadRuns returns false on a system without /proc. A thread that waits for a disk does not count.
func anyThreadRuns(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	return slices.ContainsFunc(threads, func(name string) bool {
		status, _ := os.ReadFile(name)
		return bytes.Contains(status, []byte("State:\tR")) || bytes.Contains(status, []byte("State:\tS"))
	})
}

// Resume continues a paused process.
func (s *Server) Resume() error { return s.Signal(ResumeSignal) }
