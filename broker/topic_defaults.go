package broker

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/internal/chans"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

var retentionKeys = []prop.Any{prop.LogRetentionMs, prop.LogRetentionMinutes, prop.LogRetentionHours}

// logConfig returns the configuration that the logs follow. Clients see Kafka's default retention even before
// Options.DefaultRetention starts it.
func (b *Broker) logConfig() *configs.Values {
	v := b.config.Now()
	isSuspended := b.o.DefaultRetention != nil && !chans.IsClosed(b.o.DefaultRetention)
	if !isSuspended || slices.ContainsFunc(retentionKeys, v.IsSet) {
		return v
	}
	return v.Overlay(map[string]string{prop.LogRetentionMs.Name(): "-1"})
}

// awaitDefaultRetention updates the logs when the default retention starts. The result ends the wait.
func (b *Broker) awaitDefaultRetention() (stop func()) {
	if b.o.DefaultRetention == nil {
		return func() {}
	}
	stopped := make(chan struct{})
	var waiting sync.WaitGroup
	waiting.Go(func() {
		select {
		case <-stopped:
		case <-b.o.DefaultRetention:
			b.publishing.Lock()
			defer b.publishing.Unlock()
			b.replicas.SetBroker(b.logConfig())
		}
	})
	return func() {
		close(stopped)
		b.UnlessHung(waiting.Wait)
	}
}
