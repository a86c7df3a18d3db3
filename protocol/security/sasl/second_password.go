package sasl

import (
	"crypto/sha256"
	"encoding/binary"
)

// SecondPasswordSuffix follows a user's name in the name of the SCRAM credential that stores the user's second password.
// Kafka's metadata has only one credential for each name and mechanism, and treats this one as another user.
//
// The server sends the salt before it knows which password the client has. So the second credential counts only while it
// has the salt of the first. Any tool that changes or deletes the first password therefore ends the second one too.
const SecondPasswordSuffix = " (second password)"

// These options of a node's PlainLoginModule let the nodes change their password while they run. Kafka ignores them.
const (
	// SecondPasswordOption is a further password with which the module's own username may log in.
	SecondPasswordOption = "secondPassword"
	// RevisionOption numbers the module. A running node takes the module from its file again when the number rises.
	RevisionOption = "revision"
)

// PasswordID tells the stored passwords of a user apart. It never leaves the node.
type PasswordID uint64

// PasswordID returns a number other than 0 that changes with the password and with the salt.
func (c Credential) PasswordID() PasswordID {
	sum := sha256.Sum256(c.StoredKey)
	return PasswordID(binary.BigEndian.Uint64(sum[:]) | 1)
}
