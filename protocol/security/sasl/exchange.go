package sasl

import (
	"errors"
	"fmt"
	"io"

	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// Names of the mechanisms.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
	GSSAPI      = "GSSAPI" // in package kerberos
)

// Identity is a client that has authenticated.
type Identity struct {
	Principal principal.Principal
	// Expires is the time, in ms since 1970, at which the client's credentials expire; 0 for never.
	Expires int64
	// Password is 0 unless the client has used a password of the cluster's metadata.
	Password PasswordID

	mechanism string // Login sets it
	proof     proof
}

// Exchange is one run of a mechanism on the server's side. Step takes a message of the client,
// and the time in ms since 1970, and returns the answer. The identity is nil until the client
// has authenticated. A nil answer means that the mechanism sends none. After an error the exchange is over.
type Exchange interface {
	Step(now int64, message []byte) (answer []byte, who *Identity, err error)
}

// Mechanism starts an exchange. The parameter `random` is a cryptographic random source.
type Mechanism func(random io.Reader) Exchange

// Refusal is an error whose text the client may see. The text of all other errors is only for
// the server's log.
type Refusal string

func (r Refusal) Error() string { return string(r) }

func refusef(format string, args ...any) Refusal { return Refusal(fmt.Sprintf(format, args...)) }

// claimError is the error of an exchange in which the client has named a user.
type claimError struct {
	user string
	error
}

func (e *claimError) Unwrap() error { return e.error }

// ClaimedUser returns the user that a client has named in a failed exchange; "" if it is not known.
// The client has not proved that it is this user.
func ClaimedUser(err error) string {
	if c := (*claimError)(nil); errors.As(err, &c) {
		return c.user
	}
	return ""
}

// errExchangeOver is the error for a message that arrives after the exchange has ended.
var errExchangeOver = errors.New("message after the end of the exchange")

// user returns the identity of a user whose credentials do not expire.
func user(name string) *Identity {
	return &Identity{Principal: principal.Principal{Type: principal.User, Name: name}}
}
