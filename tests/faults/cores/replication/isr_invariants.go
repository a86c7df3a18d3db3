package replication

import (
	"slices"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// minISR is min.insync.replicas of all topics.
const minISR = 2

// decided checks the metadata after each decision of the controller:
//
//   - the ISR and the eligible leader replicas (ELR) are different replicas of the partition;
//   - the ELR is empty while the ISR has at least min.insync.replicas members;
//   - no fenced broker is in the ISR, except the last member in a cluster without eligible leader replicas;
//   - the partition epoch rises with every change of a partition, and the leader epoch never falls.
func (c *checker) decided(before, after *image.Image) {
	after.Topics.Each(func(t *image.Topic) bool {
		old := before.Topics.ByID(t.ID)
		for i, p := range t.Partitions {
			// Without eligible leader replicas, the last member stays in the ISR, also when they are turned on later.
			last := (!after.Features.ELR() || c.s.plan.upgrade) && !p.HasLeader() && len(p.ISR) > 0
			checkReplicaSets(after, t.Name, i, p, last)
			if p.Recovering || last {
				c.history(partitionID{t.ID, int32(i)}).recovering = true
			}
			if old == nil || old.Partitions[i] == p {
				continue
			}
			was := old.Partitions[i]
			if p.HasLeader() && !was.IsEligible(p.Leader) && !isMember(was.ISR, p.Leader) && !p.Recovering {
				c.s.hit(SyncedReplicaElected)
				c.history(partitionID{t.ID, int32(i)}).recovering = true // only leaders save a log start at once
			}
			if p.PartitionEpoch <= was.PartitionEpoch || p.LeaderEpoch < was.LeaderEpoch {
				fail("the epochs of %s-%d do not rise: %+v follows %+v", t.Name, i, *p, *was)
			}
		}
		return true
	})
}

func checkReplicaSets(img *image.Image, topic string, index int, p *image.Partition, mayBeFenced bool) {
	for _, r := range slices.Concat(p.ISR, p.ELR) {
		if !p.Has(r) {
			fail("broker %d is no replica of %s-%d: %+v", r, topic, index, *p)
		}
	}
	for _, r := range p.ISR {
		if b := img.Cluster.Broker(r); !mayBeFenced && (b == nil || b.Fenced) {
			fail("fenced broker %d is in the isr of %s-%d: %+v", r, topic, index, *p)
		}
		if isMember(p.ELR, r) {
			fail("broker %d is in the isr and in the elr of %s-%d: %+v", r, topic, index, *p)
		}
	}
	if len(p.ELR) > 0 && len(p.ISR) >= minISR {
		fail("%s-%d has an elr although its isr is large enough: %+v", topic, index, *p)
	}
}

// hasCommitted checks that each member of the ISR and the ELR has all committed batches. It implies that no high
// watermark is above the log end of such a replica, and that such a replica never truncates committed batches.
func (c *checker) hasCommitted(n *node, id partitionID, end ids.Offset) {
	if !n.registered || n.damaged || n.failing {
		return // the controller does not know yet that this broker may have lost records
	}
	t := c.s.controller.committedImage().Topics.ByID(id.topic)
	if t == nil || end >= c.history(id).end() {
		return
	}
	if p := t.Partition(id.index); p.HasLeader() && isMember(p.ISR, n.id) || p.IsEligible(n.id) {
		fail("broker %d is in the isr or elr of %s-%d with a log that ends at %d; batches up to %d are committed: %+v", n.id, t.Name, id.index, end, c.history(id).end(), *p)
	}
}

// checkAcknowledgingISR runs on the leader when it acknowledges a batch with acks=all. The ISR must then have at
// least min.insync.replicas members.
func checkAcknowledgingISR(p *replica.Partition) {
	isr := 1 // the leader
	for _, f := range p.Followers() {
		if f.InSync {
			isr++
		}
	}
	if isr < minISR {
		fail("%v acknowledges a batch with acks=all, and its isr has %d members", p.TP(), isr)
	}
}
