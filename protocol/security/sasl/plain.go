package sasl

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"hash/maphash"
	"io"
	"strings"
)

// ErrBusy means that a password was not checked. The client must not be told that it is wrong, because clients do not
// retry a refused login.
var ErrBusy = errors.New("too many logins wait for the check of their passwords; the client may try again")

// PasswordCheck reports whether a user has this password, and which stored password that is, if any.
// Its only error is ErrBusy.
type PasswordCheck func(name, password string) (bool, PasswordID, error)

// NewPlain returns the mechanism PLAIN (RFC 4616). A client may log in if one of the checks accepts its password.
func NewPlain(checks ...PasswordCheck) Mechanism {
	return func(io.Reader) Exchange { return plain(checks) }
}

// plain is an exchange of one message:
//
//	[authorization id] NUL user NUL password
type plain []PasswordCheck

func (p plain) Step(_ int64, message []byte) ([]byte, *Identity, error) {
	parts := strings.SplitN(string(message), "\x00", 4)
	if len(parts) != 3 {
		return nil, nil, refusef("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts))
	}
	authzid, name, password := parts[0], parts[1], parts[2]
	if name == "" {
		return nil, nil, Refusal("Authentication failed: username not specified")
	}
	id, err := p.admit(authzid, name, password)
	if err != nil {
		return nil, nil, &claimError{name, err}
	}
	who := user(name)
	who.Password = id
	who.proof.plain = maphash.String(plainSeed, password)
	return []byte{}, who, nil
}

// admit returns no error if the client may log in.
func (p plain) admit(authzid, name, password string) (PasswordID, error) {
	refuse := func(reason string) error { return refusef("Authentication failed for user %s: %s", name, reason) }
	if password == "" {
		return 0, refuse("password not specified")
	}
	for _, check := range p {
		switch isCorrect, id, err := check(name, password); {
		case err != nil:
			return 0, err
		case isCorrect && authzid != "" && authzid != name:
			return 0, refuse("Client requested an authorization id that is different from username")
		case isCorrect:
			return id, nil
		}
	}
	return 0, refuse("Invalid username or password")
}

// Passwords maps users to their passwords.
type Passwords map[string]string

// Check is a PasswordCheck. It compares hashes, so that the time depends neither on the length of the password nor on
// whether the user exists.
func (p Passwords) Check(name, password string) (bool, PasswordID, error) {
	want, known := p[name]
	a, b := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(want))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1 && known, 0, nil
}
