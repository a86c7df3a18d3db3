package holds

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Stored is an index of the queues and holds in the metadata. It is immutable. The zero value contains none.
type Stored struct {
	queues   map[string]bool
	unmarked map[string]bool // see configs.IsUnmarkedQueue; such a queue holds each topic in which it has a state
	byID     map[ids.TopicID]limitByQueue
	byName   map[string]limitByQueue
}

type limitByQueue map[string]int64

// Apply returns the index after some changes of the metadata, or s if none concerns a queue. It leaves out the holds of
// groups that are no longer queues. It parses only the holds of the changed queues, because there may be thousands.
func (s *Stored) Apply(before, after *image.Configs, changes []image.ConfigChange) *Stored {
	changed := map[string]bool{}
	for _, c := range changes {
		if queue, hasHolds := c.Resource.Holder(); hasHolds {
			changed[queue] = true
		} else if c.Resource.Type == image.GroupResource && kindOf(c.Old) != kindOf(c.New) {
			changed[c.Resource.Name] = true
		}
	}
	if len(changed) == 0 {
		return s
	}
	next := &Stored{queues: clone(s.queues), unmarked: clone(s.unmarked), byID: clone(s.byID), byName: clone(s.byName)}
	for _, queue := range slices.Sorted(maps.Keys(changed)) {
		delete(next.queues, queue)
		delete(next.unmarked, queue)
		for _, h := range before.HoldsOf(queue) {
			remove(next.byID, h.TopicID, queue)
			remove(next.byName, h.Topic, queue)
		}
		next.addQueue(queue, after)
	}
	return next
}

type groupKind struct{ isQueue, isUnmarked bool }

func kindOf(own map[string]string) groupKind {
	return groupKind{configs.IsQueue(own), configs.IsUnmarkedQueue(own)}
}

func (s *Stored) addQueue(queue string, all *image.Configs) {
	kind := kindOf(all.Of(image.Resource{Type: image.GroupResource, Name: queue}))
	if kind.isQueue {
		s.queues[queue] = true
	}
	if kind.isUnmarked {
		s.unmarked[queue] = true
	}
	for _, h := range all.HoldsOf(queue) {
		if queue == "" || kind.isQueue {
			add(s.byID, h.TopicID, h)
		}
		if kind.isQueue {
			add(s.byName, h.Topic, h)
		}
	}
}

// clone never returns nil.
func clone[M ~map[K]V, K comparable, V any](m M) M {
	if m == nil {
		return M{}
	}
	return maps.Clone(m)
}

// add and remove replace the map of a topic, because the previous index shares it.
func add[K comparable](index map[K]limitByQueue, topic K, h image.Hold) {
	index[topic] = clone(index[topic])
	index[topic][h.Queue] = h.LimitMs
}

func remove[K comparable](index map[K]limitByQueue, topic K, queue string) {
	index[topic] = clone(index[topic])
	delete(index[topic], queue)
	if len(index[topic]) == 0 {
		delete(index, topic)
	}
}

// limits returns a new map with the holds of a topic.
func (s *Stored) limits(id ids.TopicID, name string) limitByQueue {
	all := limitByQueue{}
	maps.Copy(all, s.byName[name])
	maps.Copy(all, s.byID[id])
	return all
}

// IsQueue reports whether a group is a queue.
func (s *Stored) IsQueue(group string) bool { return s.queues[group] }

// HasQueues reports whether any group is a queue.
func (s *Stored) HasQueues() bool { return len(s.queues) > 0 }

// Unmarked returns the queues that await their migration, sorted.
func (s *Stored) Unmarked() []string { return slices.Sorted(maps.Keys(s.unmarked)) }

// Has reports whether a queue has a hold on the topic with this id.
func (s *Stored) Has(queue string, topic ids.TopicID) bool {
	_, exists := s.byID[topic][queue]
	return exists
}
