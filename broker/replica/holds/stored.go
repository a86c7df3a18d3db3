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

// Read returns the index of some metadata. It leaves out the holds of groups that are no longer queues.
func Read(all *image.Configs) *Stored {
	s := &Stored{queues: map[string]bool{}, unmarked: map[string]bool{}, byID: map[ids.TopicID]limitByQueue{}, byName: map[string]limitByQueue{}}
	all.EachOf(image.GroupResource, func(group string, own map[string]string) {
		if configs.IsQueue(own) {
			s.queues[group] = true
		}
		if configs.IsUnmarkedQueue(own) {
			s.unmarked[group] = true
		}
	})
	for _, h := range all.Holds() {
		if h.Queue == "" || s.queues[h.Queue] {
			add(s.byID, h.TopicID, h)
		}
		if s.queues[h.Queue] {
			add(s.byName, h.Topic, h)
		}
	}
	return s
}

func add[K comparable](index map[K]limitByQueue, topic K, h image.Hold) {
	if index[topic] == nil {
		index[topic] = limitByQueue{}
	}
	index[topic][h.Queue] = h.LimitMs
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

// Lacks reports whether a group is a queue without a hold on a topic.
func (s *Stored) Lacks(group string, topic ids.TopicID) bool {
	_, exists := s.byID[topic][group]
	return !exists && s.queues[group]
}
