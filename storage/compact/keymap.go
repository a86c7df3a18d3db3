package compact

import (
	"hash/maphash"
	"math/bits"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// SlotBytes is the size of a slot in the key map: a hash of 16 bytes and an offset. Kafka's slots have
// the same size, so log.cleaner.dedupe.buffer.size allows the same number of slots.
const SlotBytes = 24

// keyMap maps keys to the newest offset at which they were written.
//
// It stores 128 bits of a keyed hash instead of the key, so that no client can choose keys that
// collide, as is possible with Kafka's MD5. By chance a collision happens once in 10^23 cleanings of a
// billion keys.
//
// It is an array with linear probing: it has no pointers for the garbage collector, and most lookups
// read one cache line. The array grows to at most limit slots.
type keyMap struct {
	a, b  maphash.Seed
	slots []slot
	n     int // used slots
	max   int // limit of keys
	limit int // limit of slots

	superseded superseded
	next       ids.Offset // follows the offset of the last put
	touched    ids.Offset // keeps the compiler from removing the reads of prefetch
}

type slot struct {
	a, b uint64
	next ids.Offset // offset + 1; 0 is a free slot
}

const firstSlots = 1 << 10

// newKeyMap returns a map with at most `limit` slots. The parameter `keys` is the largest number of
// keys; 0 means no limit.
func newKeyMap(limit, keys int) *keyMap {
	m := &keyMap{a: maphash.MakeSeed(), b: maphash.MakeSeed(), limit: limit, max: keys}
	if keys <= 0 {
		m.max, m.limit = 1<<40, 1<<41
	}
	m.limit = max(m.limit, m.max+1) // one slot always stays free, because a search for a missing key ends at a free slot
	m.slots = make([]slot, min(firstSlots, m.limit))
	return m
}

// entry returns the content of the slot for a record.
func (m *keyMap) entry(key []byte, off ids.Offset) slot {
	return slot{maphash.Bytes(m.a, key), maphash.Bytes(m.b, key), off + 1}
}

// home returns the index at which the search for a hash begins.
func (m *keyMap) home(a uint64) uint64 {
	i, _ := bits.Mul64(a, uint64(len(m.slots))) // works for any number of slots
	return i
}

func (m *keyMap) place(a, b uint64) *slot {
	i := m.home(a)
	for {
		s := &m.slots[i]
		if s.next == 0 || s.a == a && s.b == b {
			return s
		}
		if i++; i == uint64(len(m.slots)) {
			i = 0
		}
	}
}

// putAll stores entries in the order of their offsets. It returns false at the first new key that finds the map full.
func (m *keyMap) putAll(entries []slot) bool {
	m.prefetch(entries)
	for _, e := range entries {
		if !m.put(e) {
			return false
		}
	}
	return true
}

// prefetch reads the slots without a branch between them, so that the processor waits for many cache misses at once.
func (m *keyMap) prefetch(entries []slot) {
	var sum ids.Offset
	for i := range entries {
		sum += m.slots[m.home(entries[i].a)].next
	}
	m.touched = sum
}

func (m *keyMap) put(e slot) bool {
	if e.next <= m.next { // the offsets do not increase, so one bit could mark several records
		m.superseded.span = 0
	}
	m.next = e.next
	s := m.place(e.a, e.b)
	if s.next != 0 {
		m.superseded.add(s.next - 1)
		s.next = e.next
		return true
	}
	if m.n >= m.max {
		return false
	}
	if m.n >= len(m.slots)-len(m.slots)/4-1 && len(m.slots) < m.limit {
		m.grow()
		s = m.place(e.a, e.b)
	}
	*s = e
	m.n++
	return true
}

// hasNewer reports whether a record's key was put with a higher offset. Within the span of m.superseded, the record itself
// must have been put; otherwise the result is false.
func (m *keyMap) hasNewer(key []byte, off ids.Offset) bool {
	if m.superseded.covers(off) {
		return m.superseded.has(off)
	}
	e := m.entry(key, off)
	return m.place(e.a, e.b).next > e.next
}

func (m *keyMap) grow() {
	old := m.slots
	m.slots = make([]slot, min(2*len(old), m.limit))
	for _, s := range old {
		if s.next != 0 {
			*m.place(s.a, s.b) = s
		}
	}
}
