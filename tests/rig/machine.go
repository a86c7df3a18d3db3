package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// machines has the *machine of each test that has called Simulate.
var machines sync.Map

// machine runs `gregor format` and `gregor server` inside the test's process, on the network in memory. The files are
// real, so that a test can read and damage them, but they are not synced.
type machine struct {
	network *loopback.Memory
	disks   sync.Map // directory → *faultdisk.Disk
}

// Simulate makes the nodes of a test run inside its process, but not those of its subtests. Run calls it.
func Simulate(t testing.TB) {
	machines.Store(t, &machine{network: loopback.InMemory(t)})
	t.Cleanup(func() { machines.Delete(t) })
}

// Gregor returns the software for the nodes of a test. They are child processes, unless the test has called Run or Simulate.
func Gregor(t testing.TB) node.Software {
	t.Helper()
	m, simulated := machines.Load(t)
	if !simulated {
		return node.Gregor(Binary(t))
	}
	sw := node.Gregor("./gregor")
	sw.Machine = m.(*machine)
	return sw
}

// DiskOf returns the disk of a simulated node's directory. Its faults last through restarts.
func DiskOf(srv *node.Server, dir string) *faultdisk.Disk {
	return srv.Software().Machine.(*machine).disk(dir)
}

// disk puts a directory that does not exist on the disk of its parent.
func (m *machine) disk(dir string) *faultdisk.Disk {
	if info, err := os.Stat(dir); (err != nil || !info.IsDir()) && dir != filepath.Dir(dir) {
		return m.disk(filepath.Dir(dir))
	}
	d, _ := faultdisk.New(dir, faultdisk.Temporary, time.Now) // it fails only if it cannot create the directory
	known, _ := m.disks.LoadOrStore(dir, d)
	return known.(*faultdisk.Disk)
}

func (m *machine) mount(cfg *config.Node) *faultdisk.Mount {
	var disks []*faultdisk.Disk
	for _, dir := range cfg.AllDirs() {
		disks = append(disks, m.disk(dir))
	}
	slices.SortFunc(disks, func(a, b *faultdisk.Disk) int { return len(b.Dir()) - len(a.Dir()) }) // the innermost first
	return faultdisk.NewMount(disks)
}

func (m *machine) FreePorts(n int) (ports []int, _ error) {
	for range n {
		ports = append(ports, m.network.FreePort())
	}
	return ports, nil
}

func (m *machine) Start(cmd *exec.Cmd) (node.Process, error) {
	prepare := simulatedCommands[cmd.Args[1]]
	if prepare == nil || cmd.Env != nil {
		return nil, fmt.Errorf("%s needs a process of its own: move the test to tests/process", cmd)
	}
	p := &simulated{machine: m, host: m.network.NewNode(), files: faultdisk.NewMount(nil), mute: func() {}, hangup: make(chan struct{}, 1), code: make(chan int, 1)}
	p.running, p.stop = context.WithCancel(context.Background())
	p.alive, p.kill = context.WithCancel(context.Background())
	run, err := prepare(p, cmd.Args[2:], cmd.Stdout)
	go func() {
		if err == nil {
			err = run()
		}
		p.mute()
		p.host.Close()
		p.files.Close()
		switch {
		case p.alive.Err() != nil:
			p.code <- -1
		case err != nil:
			fmt.Fprintf(cmd.Stderr, "gregor: %v\n", err)
			p.code <- 1
		default:
			p.code <- 0
		}
	}()
	return p, nil
}

// simulated is a process of a machine.
type simulated struct {
	machine        *machine
	host           *faultnet.Host
	files          *faultdisk.Mount
	mute           func()
	running, alive context.Context // SIGTERM ends the first, and SIGKILL both
	stop, kill     context.CancelFunc
	hangup         chan struct{}
	code           chan int
}

// needsProcess is the text of a panic. An error would make some tests skip themselves.
const needsProcess = "a simulated node has no process id, and knows only SIGTERM, SIGKILL and SIGHUP: move the test to tests/process"

func (p *simulated) Wait() int { return <-p.code }
func (p *simulated) PID() int  { panic(needsProcess) }

func (p *simulated) Signal(sig syscall.Signal) error {
	switch sig {
	case syscall.SIGKILL: // the network stops first, so that the node cannot report the end of its disks
		p.machine.network.Freeze(p.host)
		p.mute()
		p.kill()
		p.files.Crash()
		p.host.Close()
		p.stop()
	case syscall.SIGTERM:
		p.stop()
	case syscall.SIGHUP:
		select {
		case p.hangup <- struct{}{}:
		default:
		}
	default:
		panic(needsProcess)
	}
	return nil
}
