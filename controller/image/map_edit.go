package image

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/internal/sortedmap"
)

// Change holds a value before and after a delta. If the value did not exist before, Old is the zero
// value (nil, or level 0). If the delta removed the value, New is the zero value.
type Change[V any] struct{ Old, New V }

// key is the constraint for keys of sortedmap.Map.
type key interface{ ~int32 | ~string }

// mapEdit collects changes to one map of the image. It never changes a value in place, because other
// goroutines may be reading the same value in the base image.
type mapEdit[K key, V any] struct {
	base sortedmap.Map[K, V]
	old  mapReader[K, V] // the tree of base
	to   map[K]slot[V]
}

type mapReader[K key, V any] interface {
	Get(K) (V, bool)
	Scan(func(K, V) bool)
}

type slot[V any] struct {
	v       V
	present bool
}

func newMapEdit[K key, V any](base sortedmap.Map[K, V]) *mapEdit[K, V] {
	return &mapEdit[K, V]{base: base, old: sortedmap.Read(base), to: map[K]slot[V]{}}
}

func (e *mapEdit[K, V]) get(k K) (V, bool) {
	if s, ok := e.to[k]; ok {
		return s.v, s.present
	}
	return e.old.Get(k)
}

// edited returns the value of the key k if this delta has set the value. No image shares this value
// yet, so the caller may change it.
func (e *mapEdit[K, V]) edited(k K) (V, bool) {
	s, ok := e.to[k]
	return s.v, ok && s.present
}

// touched reports whether this delta has set or removed the key k.
func (e *mapEdit[K, V]) touched(k K) bool {
	_, ok := e.to[k]
	return ok
}

func (e *mapEdit[K, V]) set(k K, v V) { e.to[k] = slot[V]{v, true} }

func (e *mapEdit[K, V]) remove(k K) { e.to[k] = slot[V]{} }

// removeUnseen removes the entries that the replayed snapshot does not contain.
func (e *mapEdit[K, V]) removeUnseen() {
	e.old.Scan(func(k K, _ V) bool {
		if _, seen := e.to[k]; !seen {
			e.remove(k)
		}
		return true
	})
}

// applyEdit returns the next map and the changes, sorted by key. The parameter `same` is a function that
// compares the old and the new value of a change. If it returns true, it omits the change. If
// `same` is nil, it returns all changes.
func applyEdit[K key, V any](e *mapEdit[K, V], same func(a, b V) bool) (sortedmap.Map[K, V], []Change[V]) {
	next := sortedmap.Copy(e.base)
	var changes []Change[V]
	for _, k := range sortedKeys(e.to) {
		old, had := e.old.Get(k)
		s := e.to[k]
		switch {
		case !s.present && !had, s.present && had && same != nil && same(old, s.v):
			continue
		case !s.present:
			sortedmap.Write(next).Delete(k)
		default:
			sortedmap.Write(next).Set(k, s.v)
		}
		changes = append(changes, Change[V]{old, s.v})
	}
	return next, changes
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
