package decide

import (
	"strconv"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/rackloss"
)

// RackLosses returns the partitions that the loss of each rack would stop, or nil unless there are several racks.
// It leaves the quorum out, because the metadata lacks the racks of controllers. It uses only the image and the node.
func RackLosses(e *Env) []rackloss.Loss {
	var c rackloss.Cluster
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		if b.Rack != nil {
			c.Brokers = append(c.Brokers, rackloss.Broker{ID: int32(b.ID), Rack: *b.Rack, Cordoned: b.AllCordoned()})
		}
		return true
	})
	if !rackloss.Judge(c).HasRacks() {
		return nil
	}
	c.Partitions = make([]rackloss.Partition, 0, e.Image.Topics.PartitionCount())
	e.Image.Topics.Each(func(t *image.Topic) bool {
		least, _ := strconv.Atoi(e.topicConfig(t.Name, minISRKey)) // the controller has validated it
		for _, p := range t.Partitions {
			if p.HasLeader() {
				c.Partitions = append(c.Partitions,
					rackloss.Partition{Topic: t.Name, Replicas: brokerIDs(p.Replicas), InSync: brokerIDs(p.ISR), MinInSync: least})
			}
		}
		return true
	})
	return rackloss.Judge(c).Losses
}
