package modern

import (
	"slices"
	"strings"
)

// Set is an immutable, ordered set of topic names. Thousands of members may subscribe to the same
// topics. These members usually share one Set, so comparing the pointers is often enough.
type Set struct {
	names []string
	key   string
	uses  int
}

// NoTopics is the empty set.
var NoTopics = &Set{}

// Names returns the names in order. The caller must not change them.
func (s *Set) Names() []string { return s.names }

// Equal reports whether both sets have the same names.
func (s *Set) Equal(o *Set) bool { return s == o || s.key == o.key && slices.Equal(s.names, o.names) }

// Has reports whether the set contains the name.
func (s *Set) Has(name string) bool {
	_, ok := slices.BinarySearch(s.names, name)
	return ok
}

// Subscriptions holds the sets of topic names that the groups of a shard use, and the hashes
// of their topics.
type Subscriptions struct {
	// HashRackOrder makes the hash of a topic change when a preferred leader moves to another rack. Such
	// a hash differs from Kafka's. Set it before the first call of Hash.
	HashRackOrder bool

	sets   map[string]*Set
	hashes map[string]int64 // of topics, until the topics change
}

// NewSubscriptions returns Subscriptions without sets.
func NewSubscriptions() *Subscriptions {
	return &Subscriptions{sets: map[string]*Set{}, hashes: map[string]int64{}}
}

// SetOf returns the set of the names, which may be unordered and repeated. If a member already uses an
// equal set, SetOf returns this shared set.
func (u *Subscriptions) SetOf(names []string) *Set {
	if len(names) == 0 {
		return NoTopics
	}
	sorted := slices.Clone(names)
	slices.Sort(sorted)
	sorted = slices.Compact(sorted)
	key := strings.Join(sorted, "\x00")
	if s := u.sets[key]; s != nil && slices.Equal(s.names, sorted) { // clients may send names that contain a zero byte
		return s
	}
	return &Set{names: sorted, key: key}
}

// Retain increments the number of uses of a set. While this number is not 0, SetOf returns the same
// set for equal names.
func (u *Subscriptions) Retain(s *Set) {
	if s == NoTopics {
		return
	}
	s.uses++
	u.sets[s.key] = s
}

// Release decrements the number of uses of a set.
func (u *Subscriptions) Release(s *Set) {
	if s == NoTopics {
		return
	}
	if s.uses--; s.uses == 0 && u.sets[s.key] == s {
		delete(u.sets, s.key)
	}
}
