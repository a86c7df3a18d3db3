// Package child runs the application of gregor run and gregor chaos, and makes sure that nothing of it is left.
//
//	process     starts and ends the command
//	cluster     tells the command where the temporary cluster is
//	guard       a second process, which cleans up if gregor is killed
//	group_*     the command with the processes that it has started
//	parent_*    notices the end of gregor's own parent
package child

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

const (
	// ExitTime is the time that a command gets to exit after SIGTERM.
	ExitTime = 30 * time.Second
	// CleanUpTime is the time that its idle children get after its exit.
	CleanUpTime = 3 * time.Second

	signalBase = 128 // as in a shell and in the JVM
	// TerminatedStatus is the exit status of a process that SIGTERM has ended.
	TerminatedStatus = signalBase + 15
)

// StatusError passes the exit status of a failed command on.
type StatusError struct {
	Status int
	Err    error // nil if the command's own output says enough
}

func (e StatusError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("the command exited with status %d", e.Status)
	}
	return e.Err.Error()
}

// Mode says whether a command gets the keys of gregor's terminal, such as Ctrl+C.
type Mode int

// The modes.
const (
	Foreground Mode = iota
	Background
)

// Process is a command with the processes that it starts. One goroutine may use it, and must call Kill last.
type Process struct {
	*group
	// Exited is closed when the command itself has exited.
	Exited <-chan struct{}
	cmd    *exec.Cmd
}

// Start starts a command. Its variables are added to those with which gregor was started.
func (g *Guard) Start(cmd *exec.Cmd, mode Mode) (*Process, error) {
	cmd.Env = slices.Concat(g.environment, cmd.Env, []string{markOf(g.folder)})
	members, err := startGroup(cmd, mode, markOf(g.folder))
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, fixFor(err))
	}
	g.watch(cmd.Process.Pid)
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // ProcessState has the result
	}()
	return &Process{group: members, Exited: exited, cmd: cmd}, nil
}

func fixFor(startErr error) string {
	switch {
	case errors.Is(startErr, syscall.ENOEXEC):
		return "begin a script with a line such as #!/bin/sh, or use a program for this platform"
	case errors.Is(startErr, fs.ErrPermission):
		return "make the file executable, or name its interpreter first"
	case errors.Is(startErr, exec.ErrDot):
		return "write ./ before a program in this directory"
	}
	return "name the program and each of its arguments after --"
}

// Kill ends the command and the processes that it has left.
func (p *Process) Kill() {
	p.kill()
	_ = p.cmd.Process.Kill() // it has ended, unless it has left the session
	<-p.Exited
}

// Status returns the exit status of a command that has exited.
func (p *Process) Status() int {
	if s := p.Signal(); s != 0 {
		return SignalStatus(s)
	}
	return p.cmd.ProcessState.ExitCode()
}

// Signal returns the signal that has ended the command, or 0 if it has exited by itself.
func (p *Process) Signal() syscall.Signal {
	if wait, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && wait.Signaled() {
		return wait.Signal()
	}
	return 0
}

// SignalStatus returns the exit status of a process that a signal has ended.
func SignalStatus(s syscall.Signal) int { return signalBase + int(s) }
