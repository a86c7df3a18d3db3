package kerberos

import (
	"crypto/sha256"
	"sync"
	"time"
)

// ReplayCache holds the authenticators that were accepted, until they are too old to be accepted again (RFC 4120,
// section 3.2.3). All listeners of a node share one. The zero value is empty.
type ReplayCache struct {
	mu       sync.Mutex
	byMinute map[int64]map[[16]byte]struct{} // hashes of authenticators, by the minute in which they expire
}

// add records an encrypted authenticator, and reports whether it is new.
func (c *ReplayCache) add(authenticator []byte, expires, now time.Time) bool {
	sum := sha256.Sum256(authenticator)
	hash, minute := [16]byte(sum[:16]), expires.Unix()/60
	c.mu.Lock()
	defer c.mu.Unlock()
	for m, hashes := range c.byMinute {
		if _, seen := hashes[hash]; seen {
			return false
		}
		if m < now.Unix()/60-1 { // one minute longer, because another login may have read the clock earlier
			delete(c.byMinute, m)
		}
	}
	if c.byMinute == nil {
		c.byMinute = map[int64]map[[16]byte]struct{}{}
	}
	if c.byMinute[minute] == nil {
		c.byMinute[minute] = map[[16]byte]struct{}{}
	}
	c.byMinute[minute][hash] = struct{}{}
	return true
}
