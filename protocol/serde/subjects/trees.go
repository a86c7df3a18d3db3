package subjects

import "github.com/tidwall/btree"

// tree is a *btree.BTreeG. The interface keeps builds short: each package that reaches a State would otherwise compile
// all methods of the tree again.
type tree[T any] interface {
	Get(T) (T, bool)
	Set(T) (T, bool)
	Delete(T) (T, bool)
	Len() int
	Scan(func(T) bool)
	Ascend(pivot T, yield func(T) bool)
	Descend(pivot T, yield func(T) bool)
}

func newTree[T any](compare func(a, b T) int) tree[T] {
	return btree.NewBTreeGOptions(func(a, b T) bool { return compare(a, b) < 0 }, btree.Options{NoLocks: true})
}

func copyTree[T any](t tree[T]) tree[T] { return t.(*btree.BTreeG[T]).Copy() }

// table is a *btree.Map, behind an interface for the same reason.
type table[V any] interface {
	Get(string) (V, bool)
	Set(string, V) (V, bool)
	Delete(string) (V, bool)
	Keys() []string
	Scan(func(string, V) bool)
}

func newTable[V any]() table[V] { return new(btree.Map[string, V]) }

func copyTable[V any](t table[V]) table[V] { return t.(*btree.Map[string, V]).Copy() }
