package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A broker drains while its stop waits for the running jobs of queues. It may be killed before these end, so it gives
// up early whatever other brokers can take. Its registration then shows a controlled shutdown, so that no leader adds
// it to an ISR again. For the partitions that it keeps, it still counts as active. A stopping broker is in the same
// state while its successors catch up.

// drains reports whether a broker stops, but had to keep partitions at its latest heartbeat.
func (l *Sessions) drains(id ids.NodeID) bool {
	s := l.brokers[id]
	return s != nil && s.drains
}

// handOverEarly takes a draining broker out of all partitions except the given ones. The running jobs may need any
// topic, so no partition loses its last leader, or falls below min.insync.replicas.
func (e *Env) handOverEarly(d *Decision, b *image.Broker, draining []extensions.DrainingPartition) {
	kept := map[partitionKey]bool{}
	for _, p := range draining {
		kept[partitionKey{p.TopicID, p.Partition}] = true
	}
	staysUp := func(id ids.NodeID) bool { return id != b.ID && e.active(id) && !e.Sessions.drains(id) }
	var changes Decision
	e.eachPartitionOf(b.ID, func(t *image.Topic, i int32, p *image.Partition) bool {
		otherLeaderDrains := p.Leader != b.ID && !staysUp(p.Leader)
		if kept[partitionKey{t.ID, i}] || otherLeaderDrains || !slices.Contains(p.ISR, b.ID) {
			return true
		}
		c := e.newChange(p, e.minISR(t), staysUp)
		c.completeReassignment()
		if !slices.ContainsFunc(c.isr, c.canLead) {
			return true
		}
		storesAnswers := t.Name == ids.ShareStateTopic // it must accept writes even if another broker stops first
		if len(c.isr) > c.minISR && !storesAnswers {
			c.isr = without(c.isr, b.ID)
		}
		e.elect(&changes, c, t.ID, i)
		return len(changes.Records) < MaxRecords-1
	})
	if len(changes.Records) > 0 && !b.InControlledShutdown {
		d.announceShutdown(b)
	}
	d.Records = append(d.Records, changes.Records...)
}

func (d *Decision) announceShutdown(b *image.Broker) {
	d.add(&records.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, InControlledShutdown: 1}, 1)
}
