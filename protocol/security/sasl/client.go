package sasl

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Client is one run of a mechanism on the client's side. It is called with the last message of the
// server, or at first with nil. It returns the next message of the client, or nil if the exchange is
// complete.
type Client func(challenge []byte) (message []byte, err error)

// NewPlainClient returns a client for PLAIN.
func NewPlainClient(name, password string) Client {
	return func(challenge []byte) ([]byte, error) {
		if challenge != nil {
			return nil, nil
		}
		return []byte("\x00" + name + "\x00" + password), nil
	}
}

// scramClient is the client's side of SCRAM.
type scramClient struct {
	hash       Hash
	name       string
	salter     Salter
	extensions string
	random     io.Reader

	bare, nonce string // parts of the client's first message
	signature   []byte // the signature that the server must send
}

// NewScramClient returns a client for a SCRAM mechanism. If `token` is true, the name and the password
// belong to a delegation token.
func NewScramClient(mechanism, name, password string, token bool, random io.Reader) Client {
	return NewSaltedScramClient(mechanism, name, Hashes[mechanism].Salter(password), token, random)
}

// NewSaltedScramClient is like NewScramClient, for a caller that keeps the salted password between logins.
func NewSaltedScramClient(mechanism, name string, salter Salter, token bool, random io.Reader) Client {
	c := &scramClient{hash: Hashes[mechanism], name: name, salter: salter, random: random}
	if token {
		c.extensions = ",tokenauth=true"
	}
	return c.step
}

func (c *scramClient) step(challenge []byte) ([]byte, error) {
	switch {
	case c.nonce == "":
		nonce, err := NewSalt(c.random)
		if err != nil {
			return nil, fmt.Errorf("random nonce: %w", err)
		}
		c.nonce = string(nonce)
		c.bare = "n=" + escapes.Replace(c.name) + ",r=" + c.nonce + c.extensions
		return []byte("n,," + c.bare), nil
	case c.signature == nil:
		return c.prove(string(challenge))
	}
	got, ok := strings.CutPrefix(string(challenge), "v=")
	if !ok || subtle.ConstantTimeCompare([]byte(got), []byte(base64.StdEncoding.EncodeToString(c.signature))) == 0 {
		return nil, errors.New("the server does not know the password: its signature is wrong")
	}
	return nil, nil
}

// prove answers the server's first message, which has the salt.
func (c *scramClient) prove(challenge string) ([]byte, error) {
	m := serverFirstForm.FindStringSubmatch(challenge)
	if m == nil {
		return nil, errScramForm
	}
	salt, err := base64.StdEncoding.DecodeString(m[2])
	iterations, err2 := strconv.Atoi(m[3])
	if err != nil || err2 != nil || !strings.HasPrefix(m[1], c.nonce) || len(m[1]) == len(c.nonce) {
		return nil, errScramForm
	}
	// With few iterations, a malicious server could try many passwords until one matches the client's
	// proof.
	if iterations < MinIterations || iterations > maxClientIterations {
		return nil, fmt.Errorf("the server asks for %d iterations, not %d to %d", iterations, MinIterations, maxClientIterations)
	}
	salted, err := c.salter(salt, iterations)
	if err != nil {
		return nil, err
	}
	keys := c.hash.Credential(salted, salt, iterations)
	final := "c=biws,r=" + m[1] // base64 of "n,,"
	signed := c.bare + "," + challenge + "," + final
	c.signature = c.hash.mac(keys.ServerKey, signed)
	proof := c.hash.mac(keys.StoredKey, signed)
	subtle.XORBytes(proof, proof, c.hash.mac(salted, "Client Key"))
	return []byte(final + ",p=" + base64.StdEncoding.EncodeToString(proof)), nil
}

// maxClientIterations limits the work that a server can cause.
const maxClientIterations = 1 << 20
