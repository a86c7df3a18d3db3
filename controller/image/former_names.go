package image

import (
	"encoding/json"
	"strings"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A FormerName is stored as JSON in a ConfigRecord with the type of deleted topics, which no request shows or changes. The
// name of its resource is this prefix and the topic's name.
const formerNamePrefix, formerNameKey = "former name ", "last"

// FormerName is the name of a deleted topic. It remains when the topic can no longer return, and when it is used again.
type FormerName struct {
	Name      string          `json:"-"`
	NextEpoch ids.LeaderEpoch `json:"nextEpoch"`         // above each leader epoch of the deleted topics with this name
	DeletedAt int64           `json:"deletedAt"`         // ms since 1970
	Renames   []Rename        `json:"renames,omitempty"` // oldest first
}

// Rename says that a topic has given a name up for another one. Transactions refer to topics by name, and need it to
// find such a topic.
type Rename struct {
	ID ids.TopicID `json:"id"`
	At int64       `json:"at"` // ms since 1970
}

// maxRenames bounds the value. No transaction is open during so many renames of topics with one name.
const maxRenames = 16

// AddRename records that the topic which has lost the name at DeletedAt was renamed.
func (f *FormerName) AddRename(id ids.TopicID) {
	f.Renames = append(f.Renames, Rename{id, f.DeletedAt})
	f.Renames = f.Renames[max(len(f.Renames)-maxRenames, 0):]
}

// Record returns the record that stores the name.
func (f FormerName) Record() *records.ConfigRecord {
	text, _ := json.Marshal(f) // numbers cannot fail
	return &records.ConfigRecord{ResourceType: extensions.DeletedTopicResource, ResourceName: formerNamePrefix + f.Name,
		Name: formerNameKey, Value: new(string(text))}
}

func parseFormerName(name string, values map[string]string) FormerName {
	if values[formerNameKey] == "" { // each transaction asks, and this case allocates nothing
		return FormerName{Name: name}
	}
	f := FormerName{Name: name}
	if json.Unmarshal([]byte(values[formerNameKey]), &f) != nil {
		return FormerName{Name: name}
	}
	return f
}

// FormerName returns what is stored about a name. Only Name is set if no topic has lost it.
func (i *Image) FormerName(topic string) FormerName {
	return parseFormerName(topic, i.Configs.Of(Resource{extensions.DeletedTopicResource, formerNamePrefix + topic}))
}

// FirstLeaderEpoch returns the leader epoch of a topic's new partitions. It is 0 unless a deleted topic has had the name.
func (i *Image) FirstLeaderEpoch(topic string) ids.LeaderEpoch {
	return i.FormerName(topic).NextEpoch
}

func (i *Image) eachFormerName(f func(name string, values map[string]string)) {
	i.Configs.EachOf(extensions.DeletedTopicResource, func(resource string, values map[string]string) {
		if name, ok := strings.CutPrefix(resource, formerNamePrefix); ok {
			f(name, values)
		}
	})
}

// CountFormerNames returns the length of FormerNames without parsing them.
func (i *Image) CountFormerNames() (n int) {
	i.eachFormerName(func(string, map[string]string) { n++ })
	return n
}

// FormerNames returns the names of deleted topics, sorted.
func (i *Image) FormerNames() (list []FormerName) {
	i.eachFormerName(func(name string, values map[string]string) { list = append(list, parseFormerName(name, values)) })
	return list
}
