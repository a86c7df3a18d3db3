package jmx

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"hash"
	"strconv"
	"strings"
	"sync/atomic"
)

// Password is the user and the password of HTTP's basic authentication.
type Password struct {
	user     string
	want     string
	derive   func(password string) string      // the right password gives want
	accepted atomic.Pointer[[sha256.Size]byte] // the digest of the right password, after it was sent once
	deriving chan struct{}                     // has an element while derive runs, so that guesses use only one core
}

// algorithms has the hash of each algorithm, and the exporter's default of iterations if it is PBKDF2.
var algorithms = map[string]struct {
	hash       func() hash.Hash
	iterations int
}{
	"SHA-1": {sha1.New, 0}, "SHA-256": {sha256.New, 0}, "SHA-512": {sha512.New, 0},
	"PBKDF2WithHmacSHA1":   {sha1.New, 1_300_000},
	"PBKDF2WithHmacSHA256": {sha256.New, 600_000},
	"PBKDF2WithHmacSHA512": {sha512.New, 210_000},
}

func newPassword(s section) (*Password, error) {
	get := func(key string) string { return s["authentication.basic."+key] }
	p := &Password{user: get("username"), deriving: make(chan struct{}, 1)}
	if name := get("algorithm"); name == "" || strings.EqualFold(name, "plaintext") {
		p.want, p.derive = get("password"), func(password string) string { return password }
		if p.user == "" || p.want == "" {
			return nil, errors.New("the username or the password is missing: set both")
		}
		return p, nil
	}
	algorithm, ok := algorithms[get("algorithm")]
	if !ok {
		return nil, errors.New("the algorithm is not known: use plaintext, SHA-256 or PBKDF2WithHmacSHA256")
	}
	digits, salt := strings.ReplaceAll(get("passwordHash"), ":", ""), get("salt")
	if algorithm.iterations == 0 { // some versions of the exporter expect a digest without its leading zeros
		digits = strings.Repeat("0", max(0, 2*algorithm.hash().Size()-len(digits))) + digits
	}
	want, err := hex.DecodeString(digits)
	hasHash := err == nil && get("passwordHash") != "" && len(want) > 0
	if p.user == "" || salt == "" || !hasHash {
		return nil, errors.New("the username, the salt or a hexadecimal passwordHash is missing: set all three")
	}
	if n, err := strconv.Atoi(get("iterations")); err == nil && n > 0 && algorithm.iterations > 0 {
		algorithm.iterations = n
	}
	p.want = string(want)
	p.derive = func(password string) string {
		if algorithm.iterations == 0 {
			h := algorithm.hash()
			h.Write([]byte(salt + ":" + password))
			return string(h.Sum(nil))
		}
		// Versions of the exporter disagree on the unit of keyLength, so the length is that of the hash.
		key, _ := pbkdf2.Key(algorithm.hash, password, []byte(salt), algorithm.iterations, len(want))
		return string(key)
	}
	return p, nil
}

// Accepts reports whether the user and the password are right. It returns false if ctx ends first.
func (p *Password) Accepts(ctx context.Context, user, password string) bool {
	isUser, digest := sameSecret(user, p.user), sha256.Sum256([]byte(password))
	if known := p.accepted.Load(); known != nil {
		return subtle.ConstantTimeCompare(known[:], digest[:]) == 1 && isUser
	}
	select {
	case p.deriving <- struct{}{}:
		defer func() { <-p.deriving }()
	case <-ctx.Done():
		return false
	}
	if !sameSecret(p.derive(password), p.want) || !isUser {
		return false
	}
	p.accepted.Store(&digest)
	return true
}

// sameSecret compares hashes, so that its time does not show the length of the secret.
func sameSecret(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
