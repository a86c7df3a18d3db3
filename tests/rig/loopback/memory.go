// Package loopback is the network of tests. A port belongs either to the operating system or to the network in memory of
// one test. Its number says which, so the same helpers connect to real processes and to nodes in virtual time.
package loopback

import (
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// The ports in memory are below those of node.FreePorts and below those that the system chooses.
const firstPort, ports = 2000, 18000

// latency is the time from a test to its nodes. Without it, a loop of requests would stop the virtual clock.
const latency = time.Millisecond

// nodes is the id of all nodes in faultnet, because no test cuts the links between them.
const nodes = 1

var (
	byTest, byPort sync.Map // testing.TB or a port as text → *Memory
	usedPorts      atomic.Int32
)

// Memory is the network in memory of one test.
type Memory struct {
	*faultnet.Network
	test *faultnet.Host
}

// InMemory gives a test a network in memory, which ends with it.
func InMemory(t testing.TB) *Memory {
	n := faultnet.NewInMemory()
	n.SetLink(faultnet.Link{Latency: latency}, faultnet.Clients, nodes)
	m := &Memory{n, n.NewHost(faultnet.Clients)}
	byTest.Store(t, m)
	t.Cleanup(func() {
		byTest.Delete(t)
		m.test.Close()
		n.Close()
	})
	return m
}

// NewNode returns the network for one run of a node. It must be closed.
func (m *Memory) NewNode() *faultnet.Host { return m.NewHost(nodes) }

// FreePort returns a port that no other running test has.
func (m *Memory) FreePort() int {
	port := firstPort + int(usedPorts.Add(1)%ports)
	byPort.Store(strconv.Itoa(port), m)
	return port
}

// Bind reserves an address for a host. Port 0 stands for a free port.
func (m *Memory) Bind(h *faultnet.Host, address string) (conn.Port, error) {
	if host, port, _ := net.SplitHostPort(address); port == "0" {
		address = net.JoinHostPort(host, strconv.Itoa(m.FreePort()))
	}
	return h.Reserve(address, false)
}

// Reserve binds an address, in memory if the test has such a network.
func Reserve(t testing.TB, address string) (conn.Port, error) {
	if m, ok := byTest.Load(t); ok {
		return m.(*Memory).Bind(m.(*Memory).test, address)
	}
	return conn.ReservePort(address, false)
}

// Listen calls Reserve, and listens.
func Listen(t testing.TB, address string) (net.Listener, error) {
	port, err := Reserve(t, address)
	if err != nil {
		return nil, err
	}
	return port.Listen(128)
}
