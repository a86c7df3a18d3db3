package conn

import (
	"net/netip"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// OwnerOf returns the application to which a client belongs.
func OwnerOf(who principal.Principal, clientID string, address netip.Addr) *fair.Owner {
	o := &fair.Owner{Client: fair.Family(clientID), Address: address}
	if who.Name != principal.Anonymous.Name {
		o.User = who.Name
	}
	return o
}

// knownOwner is the owner of a connection, with the values from which it was derived.
type knownOwner struct {
	owner    *fair.Owner
	clientID string
	who      *principal.Principal
}

// Owner returns the application for which the request's use of shared memory counts. The result must not be changed.
func (c *Call) Owner() *fair.Owner {
	if c.owner == nil { // a call from this process
		return &fair.Owner{}
	}
	return c.owner
}

// WarnOfOwner logs a warning about the request's application, at most once a minute.
func (c *Call) WarnOfOwner(message string, detail zap.Field) {
	s := c.Conn.srv
	if s.ownerWarnings.Due(message+c.Owner().Application().String(), time.Now()) {
		s.log.Warn(message, zap.Stringer("application", c.Owner()), detail)
	}
}

// owner returns the owner of the last request. The next one counts for the same owner until its header is parsed.
// Only the reader may call it.
func (c *Conn) owner() *fair.Owner {
	known, who := &c.in.known, c.who.Load()
	if known.owner == nil || known.clientID != c.header.ClientID || known.who != who {
		*known = knownOwner{OwnerOf(c.Principal(), c.header.ClientID, addrOf(c.nc)), c.header.ClientID, who}
	}
	return known.owner
}
