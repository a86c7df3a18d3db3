package conn

import (
	"cmp"
	"errors"
	"math"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn/refusal"
)

// Limits restrict the number of connections of a Server. Connections within the process are not
// counted.
type Limits struct {
	// Total is the largest number of connections (max.connections), and PerListener the largest number for
	// each listener. When one of these limits is reached, a new connection waits until another one ends.
	Total       int
	PerListener map[string]int
	// PerAddress is the largest number of connections from one address (max.connections.per.ip). Addresses
	// contains the addresses that have a different limit. Connections above the limit are closed. Those of
	// followers do not count (connection_limits_followers.go).
	PerAddress int
	Addresses  map[netip.Addr]int
	// Protected is the name of the listener for other brokers. If the server has several listeners, new
	// connections on the protected listener are accepted even if Total is reached. The limit PerListener
	// still applies.
	Protected string
}

// NoLimits returns Limits that are never reached.
func NoLimits() Limits {
	return Limits{Total: math.MaxInt, PerAddress: math.MaxInt}
}

func (l *Limits) protects(listener string, listeners int) bool {
	return listeners > 1 && listener == l.Protected
}

// SetLimits replaces the limits. If there are now more connections than Limits.Total allows, the
// connections that have been idle for the longest time are closed.
func (s *Server) SetLimits(l Limits) {
	s.mu.Lock()
	s.limits = l
	s.notifyListeners()
	s.mu.Unlock()
	s.checkNow()
}

// notifyListeners wakes the connections that wait because of a limit, so that they check the limits
// again. The caller holds mu.
func (s *Server) notifyListeners() {
	for _, ln := range s.listeners {
		select {
		case ln.changed <- struct{}{}:
		default:
		}
	}
}

// Errors of the limits for connections.
var (
	errFull           = refusal.ConnectionLimit.Wrap(errors.New("too many connections"))
	errAddressRate    = refusal.AddressRate.Wrap(errors.New("the address exceeds its connection_creation_rate"))
	errConnectionRate = refusal.ConnectionRate.Wrap(errors.New("the clients exceed max.connection.creation.rate"))
)

// recountWait is the time after which a waiting connection counts again, so that doctor sees that the wait lasts.
// The connections behind it wait in the kernel, where the server cannot count them.
const recountWait = 10 * time.Second

// waitForSlot waits until the limits allow another connection. It returns false if the connection must be closed.
func (s *Server) waitForSlot(ln *listener, c *Conn) bool {
	for {
		err := s.add(ln, c)
		if err == nil {
			return true
		}
		c.recordError(err)
		if !errors.Is(err, errFull) {
			return false
		}
		select {
		case <-ln.changed: // also signalled when the server or the listener closes
		case <-time.After(recountWait):
		}
	}
}

// add accepts the connection c and counts it, if the limits allow it. After errFull, the connection may wait.
func (s *Server) add(ln *listener, c *Conn) error {
	ip := addrOf(c.nc)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing || ln.closed {
		return ErrServerClosed
	}
	if ip.IsValid() {
		if s.isFull(ln) {
			return errFull
		}
		if err := s.countNewLocked(c, ip); err != nil {
			return err
		}
		s.remote++
		ln.remote++
		ln.accepted++
		if s.remote > s.limits.Total {
			s.checkNow()
		}
	}
	c.act.expect(0)
	c.loginDue = c.act.due.Load()
	s.conns[c] = struct{}{}
	s.wg.Add(1)
	s.counters.Accepted.Add(1)
	s.counters.Open.Add(1)
	return nil
}

func (s *Server) isFull(ln *listener) bool {
	if limit, ok := s.limits.PerListener[ln.name]; ok && ln.remote >= limit {
		return true
	}
	return s.remote >= s.limits.Total && !s.limits.protects(ln.name, len(s.listeners))
}

// remove removes a connection that has ended. The connection's reader calls remove just before the
// reader itself ends.
func (s *Server) remove(c *Conn) {
	ip := addrOf(c.nc)
	s.mu.Lock()
	delete(s.conns, c)
	if ip.IsValid() {
		s.countLocked(ip, c.role, -1)
		s.remote--
		c.ln.remote--
		s.notifyListeners()
	}
	s.mu.Unlock()
	s.counters.Open.Add(-1)
	s.wg.Done()
}

// tooMany returns the connections that must be closed because there are more than Limits.Total. This
// happens after a change of the limits, or when other brokers have connected. tooMany selects the
// connections that have been idle for the longest time. The caller holds mu.
func (s *Server) tooMany() []*Conn {
	n := s.remote - s.limits.Total
	if n <= 0 {
		return nil
	}
	var all []*Conn
	for c := range s.conns {
		if addrOf(c.nc).IsValid() && !s.limits.protects(c.ln.name, len(s.listeners)) {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *Conn) int { return cmp.Compare(a.act.last.Load(), b.act.last.Load()) })
	return all[:min(n, len(all))]
}

// addrOf returns the address of the client, or the zero Addr for a connection within the process.
func addrOf(nc net.Conn) netip.Addr {
	if a, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
