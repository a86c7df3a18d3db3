package image

import (
	"encoding/json"
	"strings"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A Hold is stored as JSON in a ConfigRecord with the type of deleted topics, which no request shows or changes. The name
// of its resource is this prefix and the queue's name, and its key is the topic's id.
const holdsPrefix = "holds of "

// Hold is the permission of a queue to keep its unfinished jobs in a topic beyond retention.ms. It applies to the topic
// with its id, also after a rename. Like an ACL, it also applies to another topic that gets its name.
type Hold struct {
	// Queue is empty for the dead letters in the topic. These are always held, so such a Hold only stores their limit.
	Queue   string      `json:"-"`
	TopicID ids.TopicID `json:"-"`
	Topic   string      `json:"topic"`
	// LimitMs is the highest age that the topic rules have allowed since the hold was made, or -1 for any age.
	LimitMs int64 `json:"limitMs"`
}

// Record returns the record that stores the hold.
func (h Hold) Record() *records.ConfigRecord {
	text, _ := json.Marshal(h) // numbers and strings cannot fail
	r := h.Removal()
	r.Value = new(string(text))
	return r
}

// Removal returns the record that removes the hold.
func (h Hold) Removal() *records.ConfigRecord {
	return &records.ConfigRecord{ResourceType: extensions.DeletedTopicResource, ResourceName: holdsPrefix + h.Queue, Name: h.TopicID.String()}
}

// Holder returns the queue whose holds a resource stores.
func (r Resource) Holder() (queue string, hasHolds bool) {
	queue, hasPrefix := strings.CutPrefix(r.Name, holdsPrefix)
	return queue, hasPrefix && r.Type == extensions.DeletedTopicResource
}

// HoldsOf returns the holds of a queue, sorted by the ids of their topics.
func (c *Configs) HoldsOf(queue string) []Hold {
	return appendHolds(nil, queue, c.Of(Resource{extensions.DeletedTopicResource, holdsPrefix + queue}))
}

// Holds returns all holds, sorted by their queues.
func (c *Configs) Holds() (all []Hold) {
	first := Resource{extensions.DeletedTopicResource, holdsPrefix}.key()
	sortedmap.Read(c.byResource).Ascend(first, func(key string, values map[string]string) bool {
		queue, found := strings.CutPrefix(key, first)
		if found {
			all = appendHolds(all, queue, values)
		}
		return found
	})
	return all
}

func appendHolds(list []Hold, queue string, values map[string]string) []Hold {
	for _, key := range sortedKeys(values) {
		id, err := ids.ParseUUID(key)
		h := Hold{Queue: queue, TopicID: ids.TopicID(id), LimitMs: -1}
		if err == nil && json.Unmarshal([]byte(values[key]), &h) == nil {
			list = append(list, h)
		}
	}
	return list
}

// StoreHolds reports whether each registered broker asks for the holds of the queues that it serves.
func (c *Cluster) StoreHolds() bool { return c.AllSupport(extensions.StoresHolds) }

// AllSupport reports whether each registered broker has a capability.
func (c *Cluster) AllSupport(capability extensions.Capability[extensions.Registration]) bool {
	all := true
	c.EachBroker(func(b *Broker) bool {
		all = extensions.Supports(b.Registration(), capability)
		return all
	})
	return all
}
