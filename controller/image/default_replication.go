package image

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A controller cannot read the files of other nodes. So a broker registers two of its settings, each as the highest
// level of a feature gregor.KEY that is never finalized. The level is 0 if the file does not set the key.
const settingFeaturePrefix = "gregor."

// RegisteredSettings returns the features that describe the static configuration of a broker.
func RegisteredSettings(static *configs.Values) (features []VersionRange) {
	for _, key := range []prop.Int{prop.DefaultReplicationFactor, prop.MinInsyncReplicas} {
		r := VersionRange{Feature: settingFeaturePrefix + key.Name()}
		if static.IsSet(key) {
			r.Max = int16(min(max(static.Int(key), 0), math.MaxInt16))
		}
		features = append(features, r)
	}
	return features
}

// StaticSetting returns the value of a key of RegisteredSettings in the broker's file, or 0 if the file does not set it.
// The bool is false for Apache Kafka and for older releases.
func (b *Broker) StaticSetting(key prop.Int) (value int, known bool) {
	name := settingFeaturePrefix + key.Name()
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

// WantedReplicas returns the highest default.replication.factor in the brokers' files, or else configs.DefaultReplicas.
func (c *Cluster) WantedReplicas() int {
	highest := 0
	c.EachBroker(func(b *Broker) bool {
		value, _ := b.StaticSetting(prop.DefaultReplicationFactor)
		highest = max(highest, value)
		return true
	})
	return cmp.Or(highest, configs.DefaultReplicas)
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
