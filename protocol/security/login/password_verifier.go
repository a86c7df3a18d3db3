package login

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/internal/semaphore"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

const (
	// hashingWait is below the time that clients allow for a login. One core checks several hundred passwords in it.
	hashingWait = 3 * time.Second
	// maxVerified limits the remembered passwords to a few MB.
	maxVerified = 100_000
)

// passwordVerifier checks passwords against SCRAM credentials, for all listeners of a node. SCRAM leaves the salting to
// the client. Here the server does it, for anybody who can connect, so only a quarter of the cores may salt at once.
// A correct password is salted once, and its later logins do not wait for the wrong passwords of other clients.
type passwordVerifier struct {
	users   sasl.ScramUsers
	hashing *semaphore.Weighted
	secret  []byte // the key of the digests

	mu       sync.Mutex
	verified map[passwordDigest]bool
}

// passwordDigest identifies a password together with a credential, so it no longer counts when the credential changes.
type passwordDigest [sha256.Size]byte

// candidate is a credential that a password may match.
type candidate struct {
	hash       sasl.Hash
	credential sasl.Credential
	digest     passwordDigest
}

func newPasswordVerifier(users sasl.ScramUsers) *passwordVerifier {
	cores := max(machine.Threads()/4, 1)
	return &passwordVerifier{users: users, hashing: semaphore.New(int64(cores)), secret: []byte(rand.Text()),
		verified: map[passwordDigest]bool{}}
}

// check returns 0 unless the user has this password for one of the SCRAM mechanisms. Its only error is sasl.ErrBusy.
func (v *passwordVerifier) check(mechanisms []string, name, password string) (sasl.PasswordID, error) {
	if id := v.findVerified(v.candidates(mechanisms, name, password)); id != 0 {
		return id, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), hashingWait)
	defer cancel()
	if v.hashing.Acquire(ctx, 1) != nil {
		return 0, sasl.ErrBusy
	}
	defer v.hashing.Release(1)
	// During the wait, the user may have been deleted, or may have logged in on another connection.
	list := v.candidates(mechanisms, name, password)
	if id := v.findVerified(list); id != 0 {
		return id, nil
	}
	for _, c := range list {
		if c.hash.Matches(c.credential, password) {
			v.remember(c.digest)
			return c.credential.PasswordID(), nil
		}
	}
	return 0, nil
}

// candidates returns the credentials of each mechanism. A missing one is replaced by a credential that no password
// matches, so that the time of a login does not show whether the user exists.
func (v *passwordVerifier) candidates(mechanisms []string, name, password string) (list []candidate) {
	for _, mechanism := range mechanisms {
		credential, exists := v.users.User(mechanism, name)
		if !exists {
			credential = sasl.Credential{Salt: v.secret, Iterations: sasl.MinIterations}
		}
		for c := &credential; c != nil; c = c.Second {
			key := sha256.Sum256(c.StoredKey) // its fixed length separates it from the password
			mac := hmac.New(sha256.New, v.secret)
			mac.Write(key[:])
			mac.Write([]byte(password))
			list = append(list, candidate{sasl.Hashes[mechanism], *c, passwordDigest(mac.Sum(nil))})
		}
	}
	return list
}

func (v *passwordVerifier) findVerified(list []candidate) sasl.PasswordID {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, c := range list {
		if v.verified[c.digest] {
			return c.credential.PasswordID()
		}
	}
	return 0
}

func (v *passwordVerifier) remember(digest passwordDigest) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.verified) >= maxVerified {
		clear(v.verified)
	}
	v.verified[digest] = true
}
