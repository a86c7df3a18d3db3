package fair

import "sync"

// PerKey gives each key its own limit, such as a semaphore, and forgets a key when its last user has left. So its
// memory follows the running work, however many keys clients invent. It is safe for concurrent use.
type PerKey[K comparable, L any] struct {
	newLimit func() L

	mu    sync.Mutex
	inUse map[K]usedLimit[L]
}

type usedLimit[L any] struct {
	limit L
	users int
}

// NewPerKey returns a PerKey that calls newLimit for the first user of a key.
func NewPerKey[K comparable, L any](newLimit func() L) *PerKey[K, L] {
	return &PerKey[K, L]{newLimit: newLimit, inUse: map[K]usedLimit[L]{}}
}

// Join returns the limit of a key. The caller must call Leave when it neither holds nor awaits a part of that limit.
func (p *PerKey[K, L]) Join(key K) L {
	p.mu.Lock()
	defer p.mu.Unlock()
	used, exists := p.inUse[key]
	if !exists {
		used.limit = p.newLimit()
	}
	used.users++
	p.inUse[key] = used
	return used.limit
}

// Leave undoes one call of Join.
func (p *PerKey[K, L]) Leave(key K) {
	p.mu.Lock()
	defer p.mu.Unlock()
	used := p.inUse[key]
	used.users--
	if used.users == 0 {
		delete(p.inUse, key)
		return
	}
	p.inUse[key] = used
}

// Len returns the number of keys that have a user.
func (p *PerKey[K, L]) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.inUse)
}
