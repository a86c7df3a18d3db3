package rig

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/setup"
)

// Production is a cluster of simulated nodes that run from the files of gregor init. It works only inside Run.
type Production struct {
	T      *testing.T
	Folder string
	setup.Cluster
	Programs map[int]*Program // the last run of each node, by id
}

// Hosts returns names for the nodes of a setup.Request.
func Hosts(t testing.TB, count int) (names []string) {
	const portsPerNode = int(setup.ExternalPort) + 1
	for len(names) < count {
		ports, err := Gregor(t).Machine.FreePorts(portsPerNode)
		Must(t, err)
		if ports[portsPerNode-1]-ports[0] == portsPerNode-1 { // parallel tests take ports too
			names = append(names, fmt.Sprint("127.0.0.1:", ports[0]))
		}
	}
	return names
}

// Init writes the files of a new cluster, and starts no node. Controllers have the ids from 101, other nodes from 1.
func Init(t *testing.T, r setup.Request) *Production {
	t.Helper()
	p := &Production{T: t, Folder: t.TempDir(), Programs: map[int]*Program{}}
	p.InitAgain(r)
	return p
}

// InitAgain runs gregor init on the cluster's folder.
func (p *Production) InitAgain(r setup.Request) {
	p.T.Helper()
	plan, err := p.PlanInit(r)
	Must(p.T, err)
	Must(p.T, plan.Write())
	p.Cluster = plan.Cluster
}

// PlanInit returns what InitAgain would write.
func (p *Production) PlanInit(r setup.Request) (*setup.Plan, error) {
	r.Folder = p.Folder
	r.Connect = Connect
	if r.Now.IsZero() {
		r.Now = time.Now()
	}
	return setup.NewPlan(r)
}

// Node returns the node with an id.
func (p *Production) Node(id int) setup.Node {
	for _, n := range p.Nodes {
		if n.ID == id {
			return n
		}
	}
	panic(fmt.Sprint("the cluster has no node ", id))
}

// Path returns the path of a file in a node's folder.
func (p *Production) Path(id int, name string) string {
	return filepath.Join(p.Folder, p.Node(id).Folder(), name)
}

// Edit changes a node's server.properties. The change key=value sets a key, and a key alone removes it.
func (p *Production) Edit(id int, changes ...string) {
	p.T.Helper()
	text, err := os.ReadFile(p.Path(id, setup.NodeFile))
	Must(p.T, err)
	for _, change := range changes {
		key, _, sets := strings.Cut(change, "=")
		text = regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(key)+`=.*\n`).ReplaceAll(text, nil)
		if sets {
			text = append(text, change+"\n"...)
		}
	}
	Must(p.T, os.WriteFile(p.Path(id, setup.NodeFile), text, 0o600))
}

// Launch starts a node, and does not wait for it.
func (p *Production) Launch(id int) *Program {
	p.Programs[id] = Launch(p.T, "server", p.Path(id, setup.NodeFile))
	return p.Programs[id]
}

// Start starts all nodes that do not run, and waits until each has started.
func (p *Production) Start() {
	p.T.Helper()
	for _, n := range p.Nodes {
		if last := p.Programs[n.ID]; last == nil || last.HasEnded() {
			p.Launch(n.ID)
		}
	}
	for _, n := range p.Nodes {
		p.Programs[n.ID].AwaitOutput("Kafka Server started")
	}
}

// Stop stops a node cleanly.
func (p *Production) Stop(id int) {
	p.T.Helper()
	p.Programs[id].Send(syscall.SIGTERM)
	p.Programs[id].AwaitExit(0)
}

// Connection reads a client's file, which is named relative to the cluster's folder.
func (p *Production) Connection(file string) dial.Connection {
	p.T.Helper()
	return ConnectionOf(p.T, filepath.Join(p.Folder, file))
}

// Connect is a conn.ConnectFunc that reaches simulated nodes.
func Connect(ctx context.Context, address string) (net.Conn, error) {
	return loopback.DialContext(ctx, "tcp", address)
}

// ConnectionOf reads a client's file.
func ConnectionOf(t testing.TB, file string) dial.Connection {
	t.Helper()
	o := cli.Options{Config: file}
	d, err := o.Dialer()
	Must(t, err)
	return dial.Connection{Brokers: o.Brokers, Dialer: &conn.Dialer{Security: d.Security, Timeout: d.Timeout, Connect: Connect}}
}

// Admin runs a command with the administrator's file, and returns its output.
func (p *Production) Admin(cmd *cobra.Command, args ...string) (string, error) {
	return CommandWith(p.T, p.Connection(filepath.Join(setup.AdminFolder, setup.JavaFile)), cmd, args...)
}

// AwaitOutput repeats an administrator's command until it succeeds with an output that matches an expression.
func (p *Production) AwaitOutput(expression string, command func() *cobra.Command, args ...string) (out string) {
	p.T.Helper()
	AwaitSparsely(p.T, func() (err error) {
		out, err = p.Admin(command(), args...)
		if err != nil || !regexp.MustCompile(expression).MatchString(out) {
			return fmt.Errorf("%s %v: want %s, got error %v and:\n%s", command().Name(), args, expression, err, out)
		}
		return nil
	})
	return out
}

// AwaitHealthy waits until doctor finds nothing.
func (p *Production) AwaitHealthy() {
	p.T.Helper()
	p.AwaitOutput("Nothing is wrong", cli.DoctorCommand)
}
