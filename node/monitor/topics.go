package monitor

import (
	"net"
	"strconv"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Topics returns the metrics that kafka_exporter takes from the metadata. That exporter is one process, so queries
// expect each series once in a cluster. The leader of a partition has its series. The unfenced broker with the lowest id
// has those of topics and of partitions without a leader.
func Topics(self ids.NodeID, current func() *image.Image) Source {
	return func(p *Page) {
		img := once(p, "image", current)
		if b := img.Cluster.Broker(self); b != nil && len(b.Endpoints) > 0 {
			address := net.JoinHostPort(b.Endpoints[0].Host, strconv.Itoa(int(b.Endpoints[0].Port)))
			p.Own("kafka_broker_info", "Always 1. The address is that of the broker's first listener.", 1, Label{"id", strconv.Itoa(int(self))}, Label{"address", address})
		}
		lowest, unfenced := ids.NoNode, 0
		img.Cluster.EachBroker(func(b *image.Broker) bool {
			if !b.Fenced {
				if unfenced++; lowest == ids.NoNode || b.ID < lowest {
					lowest = b.ID
				}
			}
			return true
		})
		if lowest == self {
			p.Own("kafka_brokers", "Brokers that are not fenced.", float64(unfenced))
		}
		img.Topics.Each(func(t *image.Topic) bool {
			if lowest == self {
				p.Own("kafka_topic_partitions", "Partitions of a topic.", float64(len(t.Partitions)), Label{"topic", t.Name})
			}
			for i, part := range t.Partitions {
				if part.Leader == self || !part.HasLeader() && lowest == self {
					partitionMetadata(p, part, partitionLabels(ids.TopicPartition{Topic: t.Name, Partition: int32(i)}))
				}
			}
			return !p.ended()
		})
	}
}

func partitionMetadata(p *Page, part *image.Partition, labels []Label) {
	p.Own("kafka_topic_partition_leader", "Id of a partition's leader; -1 for none.", float64(part.Leader), labels...)
	p.Own("kafka_topic_partition_leader_is_preferred", "1 if the preferred replica leads the partition.", flag(part.Leader == part.Preferred()), labels...)
	p.Own("kafka_topic_partition_replicas", "Replicas of a partition, with those that a move is adding.", float64(len(part.Replicas)), labels...)
	p.Own("kafka_topic_partition_in_sync_replica", "Replicas of a partition that are in sync.", float64(len(part.ISR)), labels...)
	p.Own("kafka_topic_partition_under_replicated_partition", "1 if fewer replicas are in sync than the partition has. Those that a move is adding do not count.",
		flag(len(part.ISR) < len(part.Replicas)-len(part.Adding)), labels...)
}
