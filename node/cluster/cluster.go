// Package cluster runs several nodes in one process, on the disks of faultdisk and the network of faultnet. It is the
// implementation of gregor.Cluster, which documents the methods, and of `gregor --nodes`.
package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/node/inprocess"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ErrClosed is gregor.ErrClosed.
var ErrClosed = errors.New("the cluster is closed")

// TwoVotersWarning explains why a cluster with two controllers elects no leader after a fault.
const TwoVotersWarning = "a quorum of two nodes survives no failure, so start three to test a failover"

// patience limits each wait for nodes to start or to stop.
const patience = time.Minute

// Cluster is a running cluster.
type Cluster struct {
	inBubble     bool // it was started in a testing/synctest bubble
	o            Options
	folder       *folder
	network      *faultnet.Network
	ports        ports
	authority    *authority // nil without TLS
	nodePassword string
	controllers  []string // their addresses
	clock        wallClock
	members      atomic.Pointer[[]*member]

	closed context.Context // ends when Close begins
	cancel context.CancelFunc
	close  func() error

	// changing is held while a run begins or crashes, and while disks, certificates or the layout change. It is not held
	// during a wait that a fault can prolong.
	changing bubble.Mutex
	layout   layout
}

// Start starts a cluster and waits until it is ready. After an error nothing of it is left.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	o, err := o.normalized()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	c := &Cluster{o: o, network: faultnet.New(), nodePassword: rand.Text(), inBubble: bubble.Inside()}
	if o.InMemoryNetwork {
		c.network = faultnet.NewInMemory()
	}
	c.ports = ports{&c.o, c.network}
	if c.folder, c.layout, err = openFolder(o); err != nil {
		return nil, err
	}
	c.members.Store(new([]*member))
	c.closed, c.cancel = context.WithCancel(context.Background())
	c.close = sync.OnceValue(func() error { return c.release(true) })
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, patience, errNotReady)
		defer cancel()
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.release(false))
	}
	return c, nil
}

var errNotReady = fmt.Errorf("not ready after %v (a Logger shows why): %w", patience, context.DeadlineExceeded)

func (c *Cluster) start(ctx context.Context) error {
	if err := c.createMembers(); err != nil {
		return err
	}
	if err := c.found(); err != nil {
		return err
	}
	var runs []*run
	for _, m := range c.all() {
		runs = append(runs, c.launch(m))
	}
	if err := awaitReady(ctx, runs); err != nil {
		return err
	}
	if err := c.await(ctx, c.allKnowAll); err != nil {
		return err
	}
	return c.populate(ctx)
}

func (c *Cluster) createMembers() (err error) {
	if c.o.TLS {
		host, _ := c.o.clientAddress(1)
		if c.authority, err = newAuthority(c.folder.path, host); err != nil {
			return err
		}
	}
	infos := c.layout.Members
	for i := range infos {
		if err := c.ports.reserveStored(&infos[i]); err != nil {
			return err
		}
	}
	for _, info := range infos {
		m, err := c.newMember(info)
		if err != nil {
			return err
		}
		if c.add(m); m.isController() {
			c.controllers = append(c.controllers, m.Controller)
		}
	}
	return c.save()
}

func (c *Cluster) add(m *member) {
	all := append(slices.Clone(c.all()), m)
	c.members.Store(&all)
	inprocess.Count(1)
}

func (c *Cluster) all() []*member { return *c.members.Load() }

func (c *Cluster) save() error {
	c.layout.Members = nil
	for _, m := range c.all() {
		c.layout.Members = append(c.layout.Members, m.memberInfo)
	}
	return c.folder.save(c.layout)
}

// found formats the first voters of a new cluster.
func (c *Cluster) found() error {
	if c.layout.Formatted {
		return nil
	}
	if err := c.formatVoters(c.voters()); err != nil {
		return err
	}
	c.layout.Formatted = true
	return c.save()
}

func (c *Cluster) voters() []*member {
	return slices.DeleteFunc(slices.Clone(c.all()), func(m *member) bool { return !m.isController() })
}

// formatVoters formats the empty directories of some controllers, with all controllers as the first voters.
func (c *Cluster) formatVoters(controllers []*member) error {
	var voters []raft.Voter
	for _, m := range c.voters() {
		dir, err := ids.ParseUUID(m.FoundingDirectory)
		if err != nil {
			return err
		}
		host, text, _ := net.SplitHostPort(m.Controller) // the network has made this address
		port, _ := strconv.Atoi(text)
		voters = append(voters, format.NewVoter(ids.NodeID(m.ID), ids.DirectoryID(dir), raft.Endpoint{Name: "CONTROLLER", Host: host, Port: uint16(port)}))
	}
	var g errgroup.Group
	for _, m := range controllers {
		g.Go(func() error {
			cfg, err := config.Load(c.properties(m, false))
			if err != nil {
				return fmt.Errorf("node %d: %w", m.ID, err)
			}
			mount := faultdisk.NewMount(m.disks)
			defer mount.Close()
			return format.Empty(mount, cfg, c.layout.ClusterID, voters)
		})
	}
	return g.Wait()
}

// Close ends all nodes and releases everything.
func (c *Cluster) Close() error { return c.close() }

// release ends the cluster. Nodes whose data is kept stop cleanly; for the others a crash is quicker.
func (c *Cluster) release(started bool) error {
	c.changing.Lock()
	c.cancel()
	c.changing.Unlock()
	runs := c.runs()
	var errs []error
	if c.folder.kept && started {
		c.network.Heal()
		for _, m := range c.all() {
			setFault(m.disks, faultdisk.Fault{})
		}
		errs = append(errs, c.stop(runs, withCluster))
	}
	c.crash(runs)
	c.network.Close()
	for _, m := range c.all() {
		m.free()
	}
	inprocess.Count(-len(c.all()))
	return errors.Join(append(errs, c.folder.close(started))...)
}

func (c *Cluster) member(id int) (*member, error) {
	all := c.all()
	if id < 1 || id > len(all) {
		return nil, fmt.Errorf("there is no node %d: the nodes are 1 to %d", id, len(all))
	}
	return all[id-1], nil
}

// IDs returns the ids of all nodes.
func (c *Cluster) IDs() (out []int) {
	for _, m := range c.all() {
		out = append(out, m.ID)
	}
	return out
}

// Dial connects a client to a node.
func (c *Cluster) Dial(ctx context.Context, address string) (net.Conn, error) {
	if c.o.InMemoryNetwork && bubble.Inside() != c.inBubble { // the runtime would end the process
		return nil, errors.New("a connection cannot leave a synctest bubble: start the cluster and its clients in the same bubble")
	}
	return c.network.Dial(ctx, address)
}

// Addresses are the listeners of a node; those that it lacks are "". Registry has a scheme.
type Addresses struct{ Client, Controller, HTTP, Registry string }

// Addresses returns the addresses of a node, none for an unknown id.
func (c *Cluster) Addresses(id int) (a Addresses) {
	m, err := c.member(id)
	if err != nil {
		return a
	}
	a.Registry = m.registry
	if n := m.run.Load().serving(); n != nil {
		a.HTTP, a.Registry = n.HTTPAddr(), n.RegistryURL()
	}
	a.Client, a.Controller = m.Client, m.Controller
	return a
}
