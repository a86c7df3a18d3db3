package replica

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

var retentionKeys = []prop.Any{prop.LogRetentionMs, prop.LogRetentionMinutes, prop.LogRetentionHours}

// LogConfig returns a broker's configuration as the logs follow it. Clients see Kafka's default retention even before
// Options.DefaultRetention starts it.
func (m *Manager) LogConfig(broker *configs.Values) *configs.Values {
	isSuspended := m.opts.DefaultRetention != nil && !chans.IsClosed(m.opts.DefaultRetention)
	if !isSuspended || slices.ContainsFunc(retentionKeys, broker.IsSet) {
		return broker
	}
	return broker.Overlay(map[string]string{prop.LogRetentionMs.Name(): "-1"})
}

// awaitDefaultRetention updates the logs when the default retention starts, because an idle cluster publishes no image.
func (m *Manager) awaitDefaultRetention() {
	select {
	case <-m.workers.Stopped():
	case <-m.opts.DefaultRetention:
		m.updateTopicDefaults()
	}
}
