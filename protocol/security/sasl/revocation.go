package sasl

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
)

// proof describes the secret with which a client has logged in.
type proof struct {
	credential  Credential // of SCRAM
	plain       uint64     // the hash of the password of PLAIN
	token       string     // the id of a delegation token
	tokenExpiry int64      // ScramUsers.TokenExpiry at the login
}

var plainSeed = maphash.MakeSeed()

// CheckRevoked returns an error if the credential of an earlier login was taken away. It salts no password of a client.
func (s *Server) CheckRevoked(who *Identity) error {
	i := slices.IndexFunc(s.Mechanisms, func(e Enabled) bool { return e.Name == who.mechanism })
	switch {
	case i < 0:
		return fmt.Errorf("the mechanism %s is no longer enabled", who.mechanism)
	case s.Mechanisms[i].IsCurrent == nil || s.Mechanisms[i].IsCurrent(who):
		return nil
	case who.proof.token != "":
		return errors.New("the delegation token was deleted, or its lifetime was shortened")
	}
	return errors.New("the user was deleted, or its password was replaced")
}

// IsStored reports whether the users still have the password or delegation token of the login. A token that expires
// earlier than it did at the login does not count, because the session would outlive it.
func (who *Identity) IsStored(users ScramUsers, mechanism string) bool {
	if who.proof.token != "" {
		return users.TokenExpiry(who.proof.token) >= who.proof.tokenExpiry
	}
	c, exists := users.User(mechanism, who.Principal.Name)
	if !exists || who.Password == 0 {
		return false
	}
	isSecond := c.Second != nil && c.Second.PasswordID() == who.Password
	return c.PasswordID() == who.Password || isSecond || hmac.Equal(c.Salt, who.Password.NextSalt())
}

// Used reports whether the client has logged in with this password. For SCRAM it takes milliseconds.
func (who *Identity) Used(password string) bool {
	if hash, isScram := Hashes[who.mechanism]; isScram {
		return hash.Matches(who.proof.credential, password)
	}
	return who.proof.plain == maphash.String(plainSeed, password)
}

// NextSalt returns the salt with which a tool stores the same password again, so that its connections stay open. Nodes
// cannot compare two credentials with different salts in any other way. Anybody can read a salt and test guesses
// against this one, so the password must be random.
func (id PasswordID) NextSalt() []byte {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(id)))
	return saltText(sum[:])
}
