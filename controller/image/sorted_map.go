package image

import (
	"cmp"

	"github.com/tidwall/btree"
)

// sortedMap holds a *btree.Map[K, V]. The zero value is empty.
//
// It hides the tree's type and has no methods, to keep builds short. A package compiles all methods of each generic type that it can
// reach through fields, and most packages reach an Image.
type sortedMap[K cmp.Ordered, V any] struct{ tree any }

// readable returns the tree, which must not be changed.
func readable[K cmp.Ordered, V any](m sortedMap[K, V]) *btree.Map[K, V] {
	if m.tree == nil {
		return &btree.Map[K, V]{}
	}
	return m.tree.(*btree.Map[K, V])
}

// copyOf returns a map that shares its nodes with m until they are changed.
func copyOf[K cmp.Ordered, V any](m sortedMap[K, V]) sortedMap[K, V] {
	return sortedMap[K, V]{readable(m).Copy()}
}

// writable returns the tree of a result of copyOf.
func writable[K cmp.Ordered, V any](m sortedMap[K, V]) *btree.Map[K, V] {
	return m.tree.(*btree.Map[K, V])
}
