package sasl

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// ScramUsers returns the credentials of a SCRAM mechanism.
type ScramUsers interface {
	// User returns the credential of a user.
	User(mechanism, name string) (Credential, bool)
	// Token returns the credential of a delegation token, and its owner. The user name of the
	// exchange is the token's id (KIP-48).
	Token(mechanism, id string, now int64) (Credential, Identity, bool)
	// TokenExpiry returns the stored expiry of a delegation token, in ms since 1970; 0 if there is no such token.
	TokenExpiry(id string) int64
}

// NewScram returns a SCRAM mechanism. For users that do not exist, the server sends salts that are
// derived from decoySalt. All nodes need the same decoySalt, so that they send the same salts. Clients
// that have not logged in must not know decoySalt.
func NewScram(mechanism string, users ScramUsers, decoySalt string) Mechanism {
	return func(random io.Reader) Exchange {
		return &scram{mechanism: mechanism, hash: Hashes[mechanism], users: users, decoySalt: decoySalt, random: random}
	}
}

// scram is an exchange of two messages of the client and two of the server (RFC 5802).
type scram struct {
	mechanism string
	hash      Hash
	users     ScramUsers
	decoySalt string
	random    io.Reader

	// The first message sets these fields. After the second message, nonce is empty.
	user       string // or the id of a delegation token
	credential Credential
	who        *Identity // nil: the user does not exist
	gs2Header  string
	nonce      string // the client's and the server's part
	clientPart string // of nonce
	transcript string // the messages that both sides sign, up to the server's first message
}

func (s *scram) Step(now int64, message []byte) ([]byte, *Identity, error) {
	if s.transcript == "" {
		answer, err := s.first(now, string(message))
		return answer, nil, err
	}
	answer, who, err := s.final(string(message))
	if err != nil {
		return nil, nil, &claimError{s.user, err}
	}
	return answer, who, nil
}

func (s *scram) first(now int64, message string) ([]byte, error) {
	m, err := parseClientFirst(message)
	if err != nil {
		return nil, err
	}
	s.user = m.user
	if m.authzid != "" && m.authzid != m.user { // checked first, so that the answer does not show whether the user exists
		return nil, Refusal("Authentication failed: Client requested an authorization id that is different from username")
	}
	if m.token {
		expiry := s.users.TokenExpiry(m.user) // read first, so that a change in between counts as a revocation
		c, who, ok := s.users.Token(s.mechanism, m.user, now)
		who.proof = proof{token: m.user, tokenExpiry: max(expiry, 1)}
		if s.credential = c; ok {
			s.who = &who
		}
	} else if c, ok := s.users.User(s.mechanism, m.user); ok {
		s.credential, s.who = c, user(m.user)
	}
	if s.who == nil {
		s.credential = s.decoy(m.user)
	}
	own, err := NewSalt(s.random)
	if err != nil {
		return nil, fmt.Errorf("random nonce: %w", err)
	}
	s.gs2Header, s.clientPart, s.nonce = m.gs2Header, m.nonce, m.nonce+string(own)
	answer := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(s.credential.Salt), s.credential.Iterations)
	s.transcript = m.bare + "," + answer
	return []byte(answer), nil
}

// decoy returns a credential for a user that does not exist. Its salt does not change between
// attempts, so that the client cannot find out that the user does not exist. No password matches the
// credential.
func (s *scram) decoy(name string) Credential {
	key := s.hash.mac([]byte(s.decoySalt), s.mechanism+name)
	return Credential{Salt: saltText(key), Iterations: MinIterations, StoredKey: make([]byte, len(key)), ServerKey: key}
}

var errScramProof = errors.New("the proof does not match the password")

func (s *scram) final(message string) ([]byte, *Identity, error) {
	if s.nonce == "" {
		return nil, nil, errExchangeOver
	}
	nonce := s.nonce
	s.nonce = ""
	m, err := parseClientFinal(message)
	if err != nil {
		return nil, nil, err
	}
	switch {
	// librdkafka before 2.6.1 repeats its own part. The proof still covers the server's part, so it cannot be replayed.
	case m.nonce != nonce && m.nonce != s.clientPart+nonce:
		return nil, nil, errors.New("the nonce is not the one of this exchange")
	case subtle.ConstantTimeCompare(m.channel, []byte(s.gs2Header)) == 0:
		return nil, nil, errors.New("the channel binding differs from the first message")
	}
	signed := s.transcript + "," + m.withoutProof
	if second := s.credential.Second; second != nil && !s.proves(m.proof, signed) {
		s.credential = *second
	}
	if !s.proves(m.proof, signed) || s.who == nil {
		return nil, nil, errScramProof
	}
	if !s.who.Principal.TokenAuthenticated {
		s.who.Password = s.credential.PasswordID()
		s.who.proof.credential = s.credential
	}
	signature := s.hash.mac(s.credential.ServerKey, signed)
	return []byte("v=" + base64.StdEncoding.EncodeToString(signature)), s.who, nil
}

// proves reports whether the client knows the password. The client's proof is the client key XOR a
// signature. The server computes this signature, so that it gets the client key from the proof and can
// compare the key's hash with the stored hash.
func (s *scram) proves(proof []byte, signed string) bool {
	key := s.hash.mac(s.credential.StoredKey, signed)
	if len(proof) != len(key) {
		return false
	}
	subtle.XORBytes(key, key, proof)
	return subtle.ConstantTimeCompare(s.hash.sum(key), s.credential.StoredKey) == 1
}

// TokenOwner returns the identity of a client that has logged in with a delegation token. `owner` is
// the principal to which the token belongs, such as "User:alice". `expires` is the time, in ms since
// 1970, at which the token expires.
func TokenOwner(owner string, expires int64) Identity {
	kind, name, _ := strings.Cut(owner, ":")
	return Identity{Principal: principal.Principal{Type: kind, Name: name, TokenAuthenticated: true}, Expires: expires}
}
