package modern

import (
	"iter"
	"maps"
	"slices"
)

// GroupIndex has the ids of the groups that concern each key, such as a topic. With it, a change of a topic
// costs nothing for the other groups. The zero value is empty.
type GroupIndex[K comparable] struct {
	groups map[K]map[string]struct{}
}

// Add adds a group to a key.
func (x *GroupIndex[K]) Add(key K, group string) {
	if x.groups == nil {
		x.groups = map[K]map[string]struct{}{}
	}
	if x.groups[key] == nil {
		x.groups[key] = map[string]struct{}{}
	}
	x.groups[key][group] = struct{}{}
}

// Remove removes a group from a key.
func (x *GroupIndex[K]) Remove(key K, group string) {
	if delete(x.groups[key], group); len(x.groups[key]) == 0 {
		delete(x.groups, key)
	}
}

// Keys yields the keys that have groups, in any order.
func (x *GroupIndex[K]) Keys() iter.Seq[K] { return maps.Keys(x.groups) }

// Of returns the ids of the groups of any of the keys, in order.
func (x *GroupIndex[K]) Of(keys ...K) []string {
	var out []string
	for _, key := range keys {
		out = slices.AppendSeq(out, maps.Keys(x.groups[key]))
	}
	slices.Sort(out)
	return slices.Compact(out)
}
