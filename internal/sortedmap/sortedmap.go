// Package sortedmap has a sorted map whose copies share their unchanged nodes.
//
// It hides the type of its tree, and has functions instead of methods, to keep builds short. A package compiles all
// methods of each generic type that it can reach through fields, and most packages reach the metadata and the ACLs.
package sortedmap

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map holds a *btree.Map[K, V]. The zero value is empty.
type Map[K cmp.Ordered, V any] struct{ tree any }

// Read returns the tree, which must not be changed.
func Read[K cmp.Ordered, V any](m Map[K, V]) *btree.Map[K, V] {
	if m.tree == nil {
		return &btree.Map[K, V]{}
	}
	return m.tree.(*btree.Map[K, V])
}

// Copy returns a map that shares its nodes with m until they are changed.
func Copy[K cmp.Ordered, V any](m Map[K, V]) Map[K, V] {
	return Map[K, V]{Read(m).Copy()}
}

// Write returns the tree of a result of Copy.
func Write[K cmp.Ordered, V any](m Map[K, V]) *btree.Map[K, V] {
	return m.tree.(*btree.Map[K, V])
}
