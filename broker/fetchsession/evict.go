package fetchsession

import (
	"iter"
	"maps"
	"math"

	"github.com/gregorbroker/gregor/internal/fair"
)

// staleAfter is a time in ms. If a session gets no request for this time, any new session may replace
// it.
const staleAfter = 120_000

// bounds lets a full cache reject a consumer without a scan of all sessions. A consumer without a session asks for one
// with every fetch, and the scan holds the lock that followers need. The last scan has computed the bounds. They stay
// true when sessions are used, added or removed, and Cache.count lowers `smallest` when a session shrinks.
type bounds struct {
	// At the times in [from, until), in ms, no session is stale, and no consumer's session becomes old.
	from, until int64
	// No old session of a consumer has fewer partitions than this.
	smallest int
}

// makeSpace evicts sessions until there is space for a new session. The parameter `size` is the number
// of partitions in the new session. makeSpace returns false if it cannot make enough space.
func (c *Cache) makeSpace(r *Request, size int) bool {
	privileged := r.Privileged
	for size > c.partitionLimit-c.partitions {
		s := c.stale()
		if s == nil && privileged && size <= c.partitionLimit {
			if s = c.lowestPriority(true); s != nil && s.privileged {
				s = nil
			}
		}
		half := c.partitionLimit / 2
		if s == nil && c.held[r.Owner].partitions+size <= half && c.held[c.mostPartitions].partitions > half {
			s = c.leastRecent(c.mostPartitions)
		}
		if s == nil {
			return false
		}
		c.evict(s)
	}
	if len(c.sessions) < c.slots {
		return true
	}
	victim := c.stale()
	half := c.slots / 2
	if victim == nil && !privileged && c.held[r.Owner].sessions < half && c.held[c.mostSessions].sessions > half {
		victim = c.leastRecent(c.mostSessions)
	}
	if victim == nil {
		victim = c.lowerThan(privileged, size)
	}
	if victim == nil {
		return false
	}
	c.evict(victim)
	return true
}

// leastRecent returns the least recently used session of an application's consumers.
func (c *Cache) leastRecent(owner fair.Owner) (least *session) {
	for s := range c.scan() {
		if !s.privileged && s.owner == owner && (least == nil || s.lastUsed < least.lastUsed) {
			least = s
		}
	}
	return least
}

// scan iterates over all sessions.
func (c *Cache) scan() iter.Seq[*session] {
	c.scans++
	return maps.Values(c.sessions)
}

func (c *Cache) evict(s *session) {
	c.remove(s)
	c.evicted++
}

// stale returns the session that has been unused for the longest time. It returns nil if this time
// is not longer than staleAfter. c.bounds then applies to the present time.
func (c *Cache) stale() (stale *session) {
	now := c.clock()
	if c.bounds.from <= now && now < c.bounds.until {
		return nil
	}
	earliest, smallest := now, math.MaxInt
	for s := range c.scan() {
		if stale == nil || s.lastUsed < stale.lastUsed || s.lastUsed == stale.lastUsed && s.id < stale.id {
			stale = s
		}
		earliest = min(earliest, s.lastUsed)
		if s.yieldsTo(false, now) {
			smallest = min(smallest, len(s.order))
		} else if !s.privileged {
			earliest = min(earliest, s.created)
		}
	}
	c.bounds = bounds{from: now, until: earliest + staleAfter + 1, smallest: smallest}
	if stale == nil || now-stale.lastUsed <= staleAfter {
		return nil
	}
	return stale
}

// lowerThan returns a session that a new session of the given size may replace, or nil. It must follow stale.
func (c *Cache) lowerThan(privileged bool, size int) *session {
	if !privileged && size <= c.bounds.smallest {
		return nil
	}
	if s := c.lowestPriority(privileged); s != nil && s.lessThan(privileged, size, 0) {
		return s
	}
	c.bounds = bounds{} // the smallest session has grown or ended, so the next request computes them again
	return nil
}

// lowestPriority returns the session with the lowest priority among those that a new session may
// replace.
func (c *Cache) lowestPriority(privileged bool) *session {
	now := c.clock()
	var least *session
	for s := range c.scan() {
		if s.yieldsTo(privileged, now) && (least == nil || s.lessThan(least.privileged, len(least.order), least.id)) {
			least = s
		}
	}
	return least
}

// yieldsTo reports whether a new session may replace s. A follower's session may replace any
// consumer's session, and a follower's session that is older than staleAfter. A consumer's session may
// only replace a consumer's session that is older than staleAfter.
func (s *session) yieldsTo(privileged bool, now int64) bool {
	old := now-s.created > staleAfter
	if privileged {
		return !s.privileged || old
	}
	return !s.privileged && old
}

// lessThan orders sessions by priority: consumers are below followers, and small sessions
// below large ones.
func (s *session) lessThan(privileged bool, size int, id int32) bool {
	if s.privileged != privileged {
		return privileged
	}
	if len(s.order) != size {
		return len(s.order) < size
	}
	return s.id < id
}
