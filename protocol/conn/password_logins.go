package conn

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// PasswordLogin is a client that has logged in with a stored password.
type PasswordLogin struct {
	Client   usage.Key
	Password sasl.PasswordID
}

// PasswordLogins returns the logins of the open connections.
func (s *Server) PasswordLogins() map[PasswordLogin]bool {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	logins := map[PasswordLogin]bool{}
	for _, c := range conns {
		if who := c.identity.Load(); who != nil && who.Password != 0 {
			client := usage.Key{User: c.Principal().Name, ClientID: c.Usage.Names().ClientID, Address: addrOf(c.nc).String()}
			logins[PasswordLogin{client, who.Password}] = true
		}
	}
	return logins
}
