package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"io"
	"math/big"
)

// Bounds of the iterations of a SCRAM credential, for both hash functions.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// Hash is the hash function of a SCRAM mechanism.
type Hash struct{ new func() hash.Hash }

// Hashes has the hash functions by the name of the mechanism.
var Hashes = map[string]Hash{ScramSHA256: {sha256.New}, ScramSHA512: {sha512.New}}

// Credential is the data that a server stores for a SCRAM user (RFC 5802). Neither the password nor a
// client's proof can be computed from a Credential. But anyone who has it can pretend to be the
// server.
type Credential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
	// Second is the user's second password, or nil. See SecondPasswordSuffix.
	Second *Credential
}

// Credential derives a credential from a salted password.
func (h Hash) Credential(salted, salt []byte, iterations int) Credential {
	return Credential{Salt: salt, Iterations: iterations, StoredKey: h.sum(h.mac(salted, "Client Key")), ServerKey: h.mac(salted, "Server Key")}
}

// Size returns the length of a key in bytes.
func (h Hash) Size() int { return h.new().Size() }

// Matches reports whether a credential was derived from this password. It takes milliseconds.
func (h Hash) Matches(c Credential, password string) bool {
	salted, err := h.SaltPassword(password, c.Salt, c.Iterations)
	return err == nil && hmac.Equal(h.Credential(salted, c.Salt, c.Iterations).StoredKey, c.StoredKey)
}

// Salter is SaltPassword for one password. Callers must not change its result.
type Salter func(salt []byte, iterations int) ([]byte, error)

// Salter returns a Salter that computes each result.
func (h Hash) Salter(password string) Salter {
	return func(salt []byte, iterations int) ([]byte, error) { return h.SaltPassword(password, salt, iterations) }
}

// SaltPassword returns the salted password, from which both sides derive their keys.
func (h Hash) SaltPassword(password string, salt []byte, iterations int) ([]byte, error) {
	return pbkdf2.Key(h.new, password, salt, iterations, h.Size())
}

func (h Hash) mac(key []byte, text string) []byte {
	m := hmac.New(h.new, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

func (h Hash) sum(b []byte) []byte {
	s := h.new()
	s.Write(b)
	return s.Sum(nil)
}

// saltBytes is the number of random bytes in a nonce or salt.
const saltBytes = 17

// NewSalt returns a random text of letters and digits. Kafka's tools create salts and nonces of
// the same form.
func NewSalt(random io.Reader) ([]byte, error) {
	b := make([]byte, saltBytes)
	if _, err := io.ReadFull(random, b); err != nil {
		return nil, err
	}
	return saltText(b), nil
}

func saltText(random []byte) []byte {
	n := new(big.Int).SetBytes(random[:saltBytes])
	return n.Rsh(n, 8*saltBytes-130).Append(nil, 36) // 130 bits, as in Kafka
}
