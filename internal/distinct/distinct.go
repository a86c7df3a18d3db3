// Package distinct finds and removes duplicates in the lists of a request. A list can have hundreds of
// thousands of elements. A map of their keys would be several times larger than the hash table of this
// package, and the garbage collector would have to scan it.
//
// All functions need linear time and one allocation of 8 bytes per element. A list must have fewer than
// 2^31 elements.
package distinct

import (
	"hash/maphash"
	"math/bits"
)

// Values removes duplicates from list in place, and keeps the order.
func Values[T comparable](list []T) []T {
	return LastByKey(list, func(v *T) T { return *v })
}

// LastByKey keeps one element per key, in place. If several elements have the same key, it keeps the last
// element, at the position of the first element.
func LastByKey[T any, K comparable](list []T, key func(*T) K) []T {
	if len(list) < 2 {
		return list
	}
	t, kept := newTable(list, key), 0
	for i := range list {
		position := t.findOrAdd(key(&list[i]), kept)
		if position == kept {
			kept++
		}
		if position != i {
			list[position] = list[i]
		}
	}
	return list[:kept]
}

// HasDuplicates reports whether two elements of list have the same key.
func HasDuplicates[T any, K comparable](list []T, key func(*T) K) bool {
	if len(list) < 2 {
		return false
	}
	t := newTable(list, key)
	for i := range list {
		if t.findOrAdd(key(&list[i]), i) != i {
			return true
		}
	}
	return false
}

// table is a hash table with linear probing. It stores positions in a list, and reads the keys from that list.
type table[T any, K comparable] struct {
	list []T
	key  func(*T) K
	// A slot is 0 if it is free. Otherwise the bits of positionMask contain a position plus one, and the other
	// bits contain a part of the key's hash. So a search rarely reads an element with another key.
	slots        []uint32
	positionMask uint32
}

// seed is random, so that a client cannot choose keys that have the same hash.
var seed = maphash.MakeSeed()

// newTable returns an empty table. At least half of its slots remain free, so searches are short.
func newTable[T any, K comparable](list []T, key func(*T) K) table[T, K] {
	return table[T, K]{list, key, make([]uint32, 2*len(list)), 1<<bits.Len(uint(len(list))) - 1}
}

// findOrAdd returns the position that is stored for the key k. If there is none, it stores and returns the
// given position. The list must have an element with the key k at this position before the next call.
func (t *table[T, K]) findOrAdd(k K, position int) int {
	hash := maphash.Comparable(seed, k)
	hashPart := uint32(hash>>32) &^ t.positionMask
	i := int(uint32(hash) % uint32(len(t.slots)))
	for t.slots[i] != 0 {
		stored := int(t.slots[i]&t.positionMask) - 1
		if t.slots[i]&^t.positionMask == hashPart && t.key(&t.list[stored]) == k {
			return stored
		}
		if i++; i == len(t.slots) {
			i = 0
		}
	}
	t.slots[i] = hashPart | uint32(position+1)
	return position
}
