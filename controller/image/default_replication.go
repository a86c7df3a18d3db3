package image

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// RegisteredSettings returns the features that describe the file of a broker. An argument is 0 if the file does not set it.
func RegisteredSettings(defaultReplicationFactor, minISR int32) []VersionRange {
	level := func(value int32) int16 { return int16(min(max(value, 0), math.MaxInt16)) }
	return []VersionRange{
		{Feature: extensions.FactorSetting, Max: level(defaultReplicationFactor)},
		{Feature: extensions.MinISRSetting, Max: level(minISR)},
	}
}

// StaticSetting returns the value of a feature of RegisteredSettings. The bool is false for Apache Kafka and for older releases.
func (b *Broker) StaticSetting(name string) (value int, known bool) {
	i := slices.IndexFunc(b.Features, func(r VersionRange) bool { return r.Feature == name })
	if i < 0 {
		return 0, false
	}
	return int(b.Features[i].Max), true
}

// AllCordoned reports whether none of the broker's log directories takes new replicas.
func (b *Broker) AllCordoned() bool {
	isOpen := func(d ids.DirectoryID) bool { return !slices.Contains(b.CordonedDirs, d) }
	return len(b.Directories) > 0 && !slices.ContainsFunc(b.Directories, isOpen)
}

// WantedReplicas returns the highest default.replication.factor in the brokers' files, or else extensions.DefaultReplicas.
func (c *Cluster) WantedReplicas() int {
	highest := 0
	c.EachBroker(func(b *Broker) bool {
		value, _ := b.StaticSetting(extensions.FactorSetting)
		highest = max(highest, value)
		return true
	})
	return cmp.Or(highest, extensions.DefaultReplicas)
}

// DefaultReplicas returns the replication factor of a new topic if the controller does not set one. Brokers that are
// down count too: an outage is short, but a topic keeps its replicas.
func (c *Cluster) DefaultReplicas() int {
	usable := 0
	c.EachBroker(func(b *Broker) bool {
		if !b.AllCordoned() {
			usable++
		}
		return true
	})
	return min(max(usable, 1), c.WantedReplicas())
}
