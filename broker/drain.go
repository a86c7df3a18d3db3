package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup"
)

// DrainQueues waits for the running jobs of queues, within a limit. It comes before HandOver, because clients send a former
// leader no answers. Meanwhile the heartbeats ask the controller to move each partition that has no running jobs.
func (b *Broker) DrainQueues(ctx context.Context) {
	var reported map[extensions.DrainingPartition]bool
	left := b.readers.DrainForStop(ctx, func(awaited []deliverystate.Key) bool {
		if reported == nil {
			b.o.Logger.Info("Shutdown is waiting for running queue jobs; other partitions can change leaders now",
				zap.Duration("at_most", sharegroup.MaxDrainMs*time.Millisecond), queuesField(b.Image(), awaited))
		}
		partitions := map[extensions.DrainingPartition]bool{}
		for _, k := range awaited {
			partitions[extensions.DrainingPartition{TopicID: k.TopicID, Partition: k.Partition}] = true
		}
		if !maps.Equal(partitions, reported) {
			reported = partitions
			b.lifecycle.SetDraining(slices.Collect(maps.Keys(partitions)))
		}
		return b.replicas.HasLease() // otherwise the broker may be a former leader already
	})
	if len(left) > 0 {
		b.o.Logger.Info("Some queue jobs are still unacknowledged, and may run again", queuesField(b.Image(), left))
	}
}

// queuesField names the first few partitions of queues for the log.
func queuesField(img *image.Image, keys []deliverystate.Key) zap.Field {
	const most = 10
	var names []string
	for _, k := range keys {
		if t := img.Topics.ByID(k.TopicID); t != nil {
			names = append(names, fmt.Sprintf("%s on %s-%d", k.Group, t.Name, k.Partition))
		}
	}
	slices.Sort(names)
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("%d more", len(names)-most))
	}
	return zap.Strings("queues", names)
}

// recordStops tells the queues which brokers begin or end a controlled shutdown.
func (b *Broker) recordStops(d *image.Delta) {
	if d.Cluster() == nil {
		return
	}
	for _, c := range d.Cluster().Brokers {
		if c.Old == nil || c.New == nil {
			continue
		}
		hadStopped := c.Old.InControlledShutdown && c.Old.Fenced
		if c.New.InControlledShutdown && !hadStopped {
			b.readers.Drain.BrokerStops(c.New.ID, monotonicMs())
		}
	}
}

// announcePauses tells the queues which groups are paused or resumed.
func (b *Broker) announcePauses(d *image.Delta) {
	if d.Configs() == nil {
		return
	}
	for _, c := range d.Configs().Changed {
		if c.Resource.Type == image.GroupResource && configs.IsPaused(c.Old) != configs.IsPaused(c.New) {
			b.readers.PauseChanged(c.Resource.Name)
		}
	}
}

func (b *Broker) healthReport() extensions.HealthReport {
	report := b.reach.report()
	report.KeptTopics = b.readers.Drain.KeptTopics(b.replicas.Impairments.Own().IsSlow(), monotonicMs())
	return report
}
