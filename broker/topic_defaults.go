package broker

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

var retentionKeys = []prop.Any{prop.LogRetentionMs, prop.LogRetentionMinutes, prop.LogRetentionHours}

// logConfig returns the configuration that the logs follow. Clients see Kafka's default retention even while
// Options.KeepsOldRecords suspends that default.
func (b *Broker) logConfig() *configs.Values {
	v := b.config.Now()
	if !b.keepsOldRecords.Load() || slices.ContainsFunc(retentionKeys, v.IsSet) {
		return v
	}
	return v.Overlay(map[string]string{prop.LogRetentionMs.Name(): "-1"})
}

// resumeRetention runs for each image, which even an idle quorum publishes every metadata.max.idle.interval.ms.
func (b *Broker) resumeRetention() {
	if b.keepsOldRecords.Load() && !b.o.KeepsOldRecords() {
		b.keepsOldRecords.Store(false)
		b.replicas.SetBroker(b.logConfig())
	}
}
