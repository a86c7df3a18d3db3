package cluster

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/node/format"
)

const (
	nodePrefix     = "node-"
	metadataFolder = "metadata"
)

func nodeFolder(id int) string { return nodePrefix + strconv.Itoa(id) }

// member is a node of the cluster through all its runs.
type member struct {
	memberInfo
	registry string            // the URL that Options.SchemaRegistry gives a broker
	disks    []*faultdisk.Disk // the metadata directory, then the log directories
	run      atomic.Pointer[run]
	// outsideQuorum is set for a voter whose metadata disk was replaced, until it is seen to be a voter again.
	outsideQuorum atomic.Bool
	formatted     atomic.Bool                       // every disk was seen to be formatted, and none was wiped since
	overrides     atomic.Pointer[map[string]string] // properties; the map is never changed
	clockError    atomic.Int64                      // the time.Duration by which the node's system clock is ahead
}

func (m *member) isBroker() bool     { return m.Client != "" }
func (m *member) isController() bool { return m.Controller != "" }

// free drops the data and the last run of a node that has ended for good, because a program may keep a closed cluster.
func (m *member) free() {
	if r := m.run.Load(); r != nil {
		m.run.Store(&run{member: m, done: r.done, err: r.err})
	}
	for _, d := range m.disks {
		d.Close()
	}
}

// roles returns the roles of a node. The controllers follow the first brokers, and added brokers come last.
func (o Options) roles(id int) (broker, controller bool) {
	if o.Controllers == 0 {
		return true, id <= o.Nodes
	}
	controller = id > o.Nodes && id <= o.Nodes+o.Controllers
	return !controller, controller
}

// ports chooses the addresses of nodes.
type ports struct {
	o       *Options
	network *faultnet.Network
}

// reserveStored takes the ports that the options demand, and those that a node had before. A former port that is in
// use becomes "". This happens for all nodes before any gets a free port, which might be the former port of another.
func (p ports) reserveStored(info *memberInfo) (err error) {
	if broker, _ := p.o.roles(info.ID); broker {
		host, port := p.o.clientAddress(info.ID)
		if former, _, _ := net.SplitHostPort(info.Client); port == 0 && former == host {
			info.Client, _ = p.network.Reserve(info.ID, info.Client, true)
		} else if port == 0 {
			info.Client = ""
		} else if info.Client, err = p.reserve(info.ID, host, port, true); err != nil {
			return err
		}
	}
	if info.Internal != "" {
		info.Internal, _ = p.network.Reserve(info.ID, info.Internal, false)
	}
	if former := info.Controller; former != "" {
		info.Controller, _ = p.network.Reserve(info.ID, former, false)
		if info.Controller == "" && !slices.Contains(info.FormerControllers, former) {
			info.FormerControllers = append(info.FormerControllers, former)
		}
	}
	return nil
}

func (p ports) reserve(id int, host string, port int, forClients bool) (reserved string, err error) {
	address := net.JoinHostPort(host, strconv.Itoa(port))
	reserved = address
	if p.o.ReserveSocket != nil {
		reserved, err = p.o.ReserveSocket(id, address)
	}
	if err == nil {
		reserved, err = p.network.Reserve(id, reserved, forClients)
	}
	switch {
	case neterr.Is(err, syscall.EADDRINUSE):
		return "", fmt.Errorf("node %d cannot listen on %s: the port is in use: stop the process that uses it, or listen on another port", id, address)
	case err != nil:
		return "", fmt.Errorf("node %d cannot listen on %s: %w", id, address, err)
	}
	return reserved, nil
}

// reserveMissing gives a node free ports for the listeners that have none.
func (p ports) reserveMissing(info *memberInfo) (err error) {
	broker, controller := p.o.roles(info.ID)
	if host, _ := p.o.clientAddress(info.ID); broker && info.Client == "" {
		info.Client, err = p.reserve(info.ID, host, 0, true)
	}
	if err == nil && broker && info.Internal == "" {
		info.Internal, err = p.reserve(info.ID, loopback, 0, false)
	}
	if err == nil && controller && info.Controller == "" {
		info.Controller, err = p.reserve(info.ID, loopback, 0, false)
	}
	return err
}

func (p ports) reserveRegistry(m *member) (err error) {
	if !p.o.SchemaRegistry || !m.isBroker() {
		return nil
	}
	r := config.Registry{TLS: p.o.TLS}
	if m.ID == 1 && p.o.RegistryPort != 0 {
		r.Address, _ = p.reserve(m.ID, "localhost", p.o.RegistryPort, true)
	}
	if r.Address == "" {
		r.Address, err = p.reserve(m.ID, loopback, 0, true)
	}
	m.registry = r.URL()
	return err
}

// newMember gives a node its remaining ports, its disks and its certificate.
func (c *Cluster) newMember(info memberInfo) (*member, error) {
	m := &member{memberInfo: info}
	if err := c.ports.reserveMissing(&m.memberInfo); err != nil {
		return nil, err
	}
	if err := c.ports.reserveRegistry(m); err != nil {
		return nil, err
	}
	for _, former := range m.FormerControllers {
		c.network.Redirect(former, m.Controller)
	}
	if m.isController() && m.FoundingDirectory == "" {
		m.FoundingDirectory = format.NewID().String()
	}
	dirs := []string{metadataFolder}
	for i := 1; m.isBroker() && i <= c.o.LogDirs; i++ {
		dirs = append(dirs, "log-"+strconv.Itoa(i))
	}
	for _, name := range dirs {
		d, err := faultdisk.New(filepath.Join(c.folder.path, nodeFolder(m.ID), name), storageOf(c.o.InMemory, c.folder.kept), c.clock.of(m))
		if err != nil {
			return nil, err
		}
		d.SetRules(c.o.DiskRules)
		m.disks = append(m.disks, d)
	}
	if c.o.TLS {
		return m, c.authority.issue(m.ID, ValidCertificate, farFuture())
	}
	return m, nil
}

func storageOf(inMemory, kept bool) faultdisk.Storage {
	switch {
	case inMemory:
		return faultdisk.Memory
	case kept:
		return faultdisk.Durable
	}
	return faultdisk.Temporary
}
