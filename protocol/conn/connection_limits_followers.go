package conn

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
)

// The connections of followers do not count for Limits.PerAddress. Their number depends on the cores and the disks of a
// broker, and an ISR shrinks if one is refused.
//
// An address says nothing, because clients may share it with a broker. So the listener for brokers accepts a few
// connections above the limit as candidates. A candidate may only log in, and is closed unless its first other request is a
// Fetch that the handler verifies. Any request that a follower does not send makes a connection count again.

const (
	maxCandidates = 16 // of one address
	candidateTime = 10 * time.Second
)

// addressRole says how a connection counts for the limit of its address.
type addressRole uint8

const (
	asClient addressRole = iota
	asCandidate
	asFollower
)

// addressCounts has the open connections of one address, by their addressRole.
type addressCounts [asFollower + 1]int

// countLocked adds n to the connections of an address in a role.
func (s *Server) countLocked(ip netip.Addr, role addressRole, n int) {
	counts := s.perAddress[ip]
	counts[role] += n
	s.perAddress[ip] = counts
	if counts == (addressCounts{}) {
		delete(s.perAddress, ip)
	}
}

func (l *Limits) ofAddress(ip netip.Addr) int {
	if limit, own := l.Addresses[ip]; own {
		return limit
	}
	return l.PerAddress
}

func (l *Limits) addressError(ip netip.Addr) error {
	return refusal.AddressLimit.Wrap(fmt.Errorf("the address may have at most %d connections (max.connections.per.ip)", l.ofAddress(ip)))
}

// countNewLocked counts a new connection as a client or as a candidate. The limit 0 blocks followers too.
func (s *Server) countNewLocked(c *Conn, ip netip.Addr) error {
	limit, counts := s.limits.ofAddress(ip), s.perAddress[ip]
	if counts[asClient] >= limit {
		if limit == 0 || c.ln.name != s.limits.Protected || counts[asCandidate] >= maxCandidates {
			return s.limits.addressError(ip)
		}
		c.role = asCandidate
		timer := time.AfterFunc(candidateTime, c.endIfCandidate)
		c.onEnd = append(c.onEnd, func() { timer.Stop() }) // no other goroutine has the connection yet
	}
	s.countLocked(ip, c.role, 1)
	return nil
}

func (c *Conn) endIfCandidate() {
	c.srv.mu.Lock()
	role, limits := c.role, c.srv.limits
	c.srv.mu.Unlock()
	if role == asCandidate {
		c.end(limits.addressError(addrOf(c.nc)))
	}
}

// SetFollower records whether the current Fetch comes from a registered broker. After an error, the handler must close the
// connection. Only the goroutine of Handle may call it.
func (c *Conn) SetFollower(verified bool) error {
	if verified {
		return c.setRole(asFollower)
	}
	return c.setRole(asClient)
}

func (c *Conn) setRole(role addressRole) error {
	if c.role == role {
		return nil
	}
	s, ip := c.srv, addrOf(c.nc)
	if !ip.IsValid() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if role == asClient && s.perAddress[ip][asClient] >= s.limits.ofAddress(ip) {
		return s.limits.addressError(ip)
	}
	s.countLocked(ip, c.role, -1)
	s.countLocked(ip, role, 1)
	c.role = role
	return nil
}

// checkRole counts the connection as a client, unless a follower may have sent the request. It returns an error if the
// address has no room for another client.
func (c *Conn) checkRole(call *Call) error {
	if c.role == asClient {
		return nil
	}
	fits := false
	switch id := call.Header.ClientID; call.Header.Key {
	case apikey.Fetch, apikey.SaslHandshake, apikey.SaslAuthenticate:
		fits = true
	case apikey.ApiVersions: // the client id proves nothing, but an ordinary client thus gets no response at all
		fits = c.role == asFollower || id == loginClientID || usage.IsOfNode(id)
	case apikey.ListOffsets, apikey.OffsetForLeaderEpoch:
		fits = c.role == asFollower
	}
	if fits {
		return nil
	}
	return c.setRole(asClient)
}
