//go:build unix

package child

import (
	"bytes"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TerminateNotice says what Terminate does.
const TerminateNotice = "stopping the command with SIGTERM"

const tempVariable = "TMPDIR"

// group is a command with the processes that it starts.
//
// On a terminal, a command in the foreground must stay in gregor's process group. Otherwise Ctrl+Z, a pager after a
// pipe, and Ctrl+C for a calling make would not work. So members are also recognized by their parent, and by a
// variable that they inherit. A daemon with a session of its own, such as Gradle's, is no member.
type group struct {
	leader  int // 0 if gregor was killed before it could name the command
	session int
	mark    string
	known   map[int]bool // the members at the last look, whose parents may have exited since
}

// processInfo describes a process that is no zombie.
type processInfo struct{ pid, parent, group int }

func newGroup(leader, session int, mark string) *group {
	return &group{leader: leader, session: session, mark: mark, known: map[int]bool{leader: leader != 0}}
}

func startGroup(cmd *exec.Cmd, mode Mode, mark string) (*group, error) {
	_, err := foregroundGroup()
	lacksTerminal := err != nil
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: mode == Background || lacksTerminal}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return newGroup(cmd.Process.Pid, session(), mark), nil
}

func foregroundGroup() (int, error) {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return 0, err
	}
	defer terminal.Close()
	return unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
}

func session() int {
	id, _ := unix.Getsid(0) // it fails only for other processes
	return id
}

func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func (g *group) isInOwnGroup(p processInfo) bool { return g.leader != 0 && p.group == g.leader }

func (g *group) members() (found []processInfo) {
	children := map[int][]processInfo{}
	for _, p := range listProcesses() {
		if g.known[p.pid] || g.isInOwnGroup(p) {
			found = append(found, p)
		} else if id, err := unix.Getsid(p.pid); err != nil || id != g.session {
			continue
		} else if bytes.Contains(environmentOf(p.pid), []byte("\x00"+g.mark+"\x00")) {
			found = append(found, p)
		} else {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	clear(g.known)
	for i := 0; i < len(found); i++ {
		g.known[found[i].pid] = true
		found = append(found, children[found[i].pid]...)
	}
	return found
}

// send sends a signal once to each member, and reports whether there was one. A member may exit at any time.
func (g *group) send(s syscall.Signal) bool {
	members := g.members()
	if g.leader != 0 {
		_ = syscall.Kill(-g.leader, s)
	}
	for _, p := range members {
		if !g.isInOwnGroup(p) {
			_ = syscall.Kill(p.pid, s)
		}
	}
	return len(members) > 0
}

// PassKey passes SIGINT or SIGQUIT on to a command in the foreground, unless the terminal has sent it there too.
func (g *group) PassKey(s syscall.Signal) {
	if foreground, err := foregroundGroup(); err != nil || foreground != syscall.Getpgrp() {
		g.send(s)
	}
}

// Terminate asks all processes to exit.
func (g *group) Terminate() { g.send(syscall.SIGTERM) }

// IsEmpty reports whether all processes have exited after Terminate.
func (g *group) IsEmpty() bool { return len(g.members()) == 0 }

// kill repeats the signal, because a member may just have started another. It gives up on processes of other users.
func (g *group) kill() {
	for began := time.Now(); g.send(syscall.SIGKILL) && time.Since(began) < CleanUpTime; {
		time.Sleep(5 * time.Millisecond)
	}
}

func killLeftovers(leader, session int, mark string) { newGroup(leader, session, mark).kill() }
