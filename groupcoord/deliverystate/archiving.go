package deliverystate

import (
	"cmp"
	"maps"
	"slices"
)

func hasArchiving(list []Batch) bool {
	return slices.ContainsFunc(list, func(b Batch) bool { return b.DeliveryState == Archiving })
}

// noteArchiving is called with the batches of each record of a key.
func (s *Store) noteArchiving(k Key, added []Batch) {
	if hasArchiving(added) {
		s.archiving[k] = struct{}{}
	}
}

// MayHaveArchiving reports whether Archiving may return a key.
func (s *Store) MayHaveArchiving() bool { return len(s.archiving) > 0 }

// Archiving returns the keys with records that wait for their dead letters, in order.
func (s *Store) Archiving() []Key {
	maps.DeleteFunc(s.archiving, func(k Key, _ struct{}) bool { return s.byKey[k] == nil || !hasArchiving(s.byKey[k].state.Batches) })
	return slices.SortedFunc(maps.Keys(s.archiving), func(a, b Key) int { return cmp.Compare(a.CoordinatorKey(), b.CoordinatorKey()) })
}
