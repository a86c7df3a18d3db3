package coord

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// metadataImage implements modern.Image with an image.
type metadataImage struct{ *image.Image }

// Topic implements modern.Image.
func (w metadataImage) Topic(name string) (modern.Topic, bool) {
	return asTopic(w.Topics.ByName(name))
}

// TopicByID implements modern.Image.
func (w metadataImage) TopicByID(id ids.TopicID) (modern.Topic, bool) {
	return asTopic(w.Topics.ByID(id))
}

func asTopic(t *image.Topic) (modern.Topic, bool) {
	if t == nil {
		return modern.Topic{}, false
	}
	return modern.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions)), CreatedAt: t.CreatedAt}, true
}

// PartitionsAt implements modern.Image.
func (w metadataImage) PartitionsAt(topic string, version ids.Offset) int32 {
	return w.Topics.ByName(topic).PartitionsAt(version)
}

// Racks implements modern.Image.
func (w metadataImage) Racks(topic string, partition int32) []string {
	p := w.Topics.Partition(ids.TopicPartition{Topic: topic, Partition: partition})
	if p == nil {
		return nil
	}
	var out []string
	for _, r := range p.Replicas {
		if b := w.Cluster.Broker(r); b != nil && b.Rack != nil {
			out = append(out, *b.Rack)
		}
	}
	return out
}

// Names implements modern.Image.
func (w metadataImage) Names(f func(string) bool) {
	w.Topics.Each(func(t *image.Topic) bool { return f(t.Name) })
}

// Version implements modern.Image.
func (w metadataImage) Version() int64 { return int64(w.Provenance.Last.Offset) }

// topicsChanged returns the topics that groups have to examine again: those whose partitions or
// replicas have changed. The result `created` is true if one of these topics is new.
func topicsChanged(d *image.TopicsDelta) (names []string, created bool) {
	for _, t := range d.Deleted {
		names = append(names, t.Name)
	}
	for i := range d.Changed {
		c := &d.Changed[i]
		moved := slices.ContainsFunc(c.Partitions, func(p image.PartitionChange) bool {
			return p.Old == nil || !slices.Equal(p.Old.Replicas, p.New.Replicas)
		})
		if c.Old == nil || moved {
			names = append(names, c.New.Name)
		}
		created = created || c.Old == nil
	}
	return names, created
}

// racksChanged reports whether a broker has registered again with another rack.
func racksChanged(d *image.ClusterDelta) bool {
	return d != nil && slices.ContainsFunc(d.Brokers, func(c image.BrokerChange) bool {
		return c.Old != nil && c.New != nil && !modern.Same(c.Old.Rack, c.New.Rack)
	})
}

func settingsChanged(d *image.ConfigsDelta) bool {
	return d != nil && slices.ContainsFunc(d.Changed, func(c image.ConfigChange) bool {
		return c.Resource.Type == image.GroupResource || c.Resource.Type == image.BrokerResource
	})
}

// consumerConfig sets the configuration of consumer groups.
func consumerConfig(c *groupcoord.Config, v *configs.Values) {
	c.ConsumerMaxSize = v.Int(prop.GroupConsumerMaxSize)
	c.ConsumerSessionTimeout = v.Int(prop.GroupConsumerSessionTimeoutMs)
	c.ConsumerHeartbeatInterval = v.Int(prop.GroupConsumerHeartbeatIntervalMs)
	c.ConsumerRegexRefresh = int64(v.Int(prop.GroupConsumerRegexRefreshIntervalMs))
	c.RebalanceInterval = v.Int(prop.GregorGroupRebalanceHeartbeatIntervalMs)
	c.HeartbeatsPerSecond = groupcoord.HeartbeatsPerSecond(machine.Cores())
	policy := strings.ToUpper(v.String(prop.GroupConsumerMigrationPolicy))
	c.ConsumerUpgrade = policy == "UPGRADE" || policy == "BIDIRECTIONAL"
	c.ConsumerDowngrade = policy == "DOWNGRADE" || policy == "BIDIRECTIONAL"
	c.ConsumerAssignors = assignors(v.List(prop.GroupConsumerAssignors))
	c.ShareMaxSize = v.Int(prop.GroupShareMaxSize)
	c.ShareRackAware = slices.Contains(v.List(prop.GroupShareAssignors), "rack")
}

// assignors returns the short names of the configured assignors.
func assignors(list []string) []string {
	var out []string
	for _, given := range list {
		if name, ok := configs.ConsumerAssignor(given); ok && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// settings reads the settings of groups of one type.
type settings struct {
	broker func() *configs.Values
	image  func() *image.Image
	keys   *settingKeys
}

// setting contains the names of the configuration keys for one setting of a group. A group can set
// groupKey. The other keys belong to the broker: `broker` sets the default, and minKey and maxKey set
// the lowest and the highest allowed value. A bound without a key is the zero value.
type setting struct{ groupKey, broker, minKey, maxKey prop.Int }

// settingKeys contains the configuration keys of the settings that can be changed for each group.
// Each type of group has its own keys.
type settingKeys struct{ sessionTimeout, heartbeatInterval, assignmentInterval setting }

var consumerSettings = &settingKeys{
	setting{prop.ConsumerSessionTimeoutMs, prop.GroupConsumerSessionTimeoutMs,
		prop.GroupConsumerMinSessionTimeoutMs, prop.GroupConsumerMaxSessionTimeoutMs},
	setting{prop.ConsumerHeartbeatIntervalMs, prop.GroupConsumerHeartbeatIntervalMs,
		prop.GroupConsumerMinHeartbeatIntervalMs, prop.GroupConsumerMaxHeartbeatIntervalMs},
	setting{prop.ConsumerAssignmentIntervalMs, prop.GroupConsumerAssignmentIntervalMs,
		prop.GroupConsumerMinAssignmentIntervalMs, prop.GroupConsumerMaxAssignmentIntervalMs},
}

var shareSettings = &settingKeys{
	setting{prop.ShareSessionTimeoutMs, prop.GroupShareSessionTimeoutMs,
		prop.GroupShareMinSessionTimeoutMs, prop.GroupShareMaxSessionTimeoutMs},
	setting{prop.ShareHeartbeatIntervalMs, prop.GroupShareHeartbeatIntervalMs,
		prop.GroupShareMinHeartbeatIntervalMs, prop.GroupShareMaxHeartbeatIntervalMs},
	setting{prop.ShareAssignmentIntervalMs, prop.GroupShareAssignmentIntervalMs,
		prop.GroupShareMinAssignmentIntervalMs, prop.GroupShareMaxAssignmentIntervalMs},
}

// of() returns the settings of one group. If no assignment interval is configured, AssignmentInterval
// is -1, and the interval depends on the group's size.
func (s settings) of(group string) modern.Settings {
	img := s.image()
	own := img.Configs.Of(image.Resource{Type: image.GroupResource, Name: group})
	broker := s.broker()
	out := modern.Settings{
		SessionTimeout: s.keys.sessionTimeout.of(own, broker), HeartbeatInterval: s.keys.heartbeatInterval.of(own, broker), AssignmentInterval: -1,
	}
	_, setByBroker := broker.Raw(s.keys.assignmentInterval.broker.Name()) // IsSet would allocate for each heartbeat
	if _, set := own[s.keys.assignmentInterval.groupKey.Name()]; set || setByBroker {
		out.AssignmentInterval = s.keys.assignmentInterval.of(own, broker)
	}
	return out
}

// of() returns the group's own value of a setting, limited to the broker's current bounds.
func (k setting) of(own map[string]string, broker *configs.Values) int32 {
	text, set := own[k.groupKey.Name()]
	if !set {
		return broker.Int(k.broker)
	}
	parsed, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	if err != nil {
		return broker.Int(k.broker)
	}
	n := int32(parsed)
	if k.minKey != (prop.Int{}) {
		n = max(n, broker.Int(k.minKey))
	}
	if k.maxKey != (prop.Int{}) {
		n = min(n, broker.Int(k.maxKey))
	}
	return n
}
