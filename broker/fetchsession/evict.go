package fetchsession

// staleAfter is a time in ms. If a session gets no request for this time, any new session may replace
// it.
const staleAfter = 120_000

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
		if s == nil && c.held[r.Owner].partitions+size <= c.partitionLimit/2 {
			s = c.leastRecent(func(h holding) bool { return h.partitions > c.partitionLimit/2 })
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
	if victim == nil && !privileged && c.held[r.Owner].sessions < c.slots/2 {
		victim = c.leastRecent(func(h holding) bool { return h.sessions > c.slots/2 })
	}
	if victim == nil {
		victim = c.lowestPriority(privileged)
		if victim == nil || !victim.lessThan(privileged, size, 0) {
			return false
		}
	}
	c.evict(victim)
	return true
}

// leastRecent returns the least recently used session of the application that has too much, or nil.
func (c *Cache) leastRecent(isTooMuch func(holding) bool) (least *session) {
	for owner, h := range c.held {
		if !isTooMuch(h) {
			continue
		}
		for _, s := range c.sessions {
			if !s.privileged && s.owner == owner && (least == nil || s.lastUsed < least.lastUsed) {
				least = s
			}
		}
	}
	return least
}

func (c *Cache) evict(s *session) {
	c.remove(s)
	c.evicted++
}

// stale() returns the session that has been unused for the longest time. It returns nil if this time
// is not longer than staleAfter. The functions stale() and lowestPriority() scan all sessions. This is
// acceptable, because it happens only when the cache is full and a client creates another session.
func (c *Cache) stale() *session {
	var stale *session
	for _, s := range c.sessions {
		if stale == nil || s.lastUsed < stale.lastUsed || s.lastUsed == stale.lastUsed && s.id < stale.id {
			stale = s
		}
	}
	if stale == nil || c.clock()-stale.lastUsed <= staleAfter {
		return nil
	}
	return stale
}

// lowestPriority returns the session with the lowest priority among those that a new session may
// replace.
func (c *Cache) lowestPriority(privileged bool) *session {
	now := c.clock()
	var least *session
	for _, s := range c.sessions {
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
