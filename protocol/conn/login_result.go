package conn

import (
	"net/netip"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// CertificateLogin is the mechanism of clients that are identified by their certificate.
const CertificateLogin = "SSL"

// LoginResult describes a successful or failed login of a client.
type LoginResult struct {
	Listener string
	Address  netip.Addr
	// Mechanism is the SASL mechanism, or CertificateLogin. It is empty if the client has not chosen an
	// enabled mechanism.
	Mechanism string
	Repeated  bool // a re-authentication (KIP-368)
	// Principal is the client. After a failed login it is what the client claimed to be, or empty.
	Principal principal.Principal
	Err       error // why the login failed; nil = it succeeded
}

func (c *Conn) reportLogin(mechanism string, err error) {
	if err != nil {
		c.countFailedLogin(err)
	}
	done := c.ln.options.Security.LoginDone
	if done == nil {
		return
	}
	r := LoginResult{Listener: c.ln.name, Address: addrOf(c.nc), Mechanism: mechanism, Repeated: c.login != nil && c.login.Repeated(), Err: err}
	if err == nil {
		r.Principal = c.Principal()
	} else if user := sasl.ClaimedUser(err); user != "" {
		r.Principal = principal.Principal{Type: principal.User, Name: user}
	}
	done(r)
}
