package replication

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	clienthistory "github.com/gregorbroker/gregor/tests/history"
)

// clientView is what the clients of a partition sent and read. At the end of the run, tests/history checks it,
// for example for records that are stored twice and for records that a consumer skipped. Each batch counts as
// one record.
type clientView struct {
	clienthistory.Partition
	sends map[clienthistory.Value]int // indexes in the field Sends
}

func (c *checker) clientView(id partitionID) *clientView {
	v := c.clients[id]
	if v == nil {
		v = &clientView{sends: map[clienthistory.Value]int{}}
		v.Name = fmt.Sprintf("%s-%d", c.s.controller.topic(id.topic), id.index)
		c.clients[id] = v
	}
	return v
}

// asRecord returns the batch as a record. Sequence numbers begin again in each producer epoch.
func (b batchRef) asRecord() clienthistory.Record {
	return clienthistory.Record{Offset: int64(b.base), Value: clienthistory.Value{Producer: int32(b.producer), N: int64(b.producerEpoch)<<32 | int64(b.sequence)}, Content: clienthistory.Content{Sum: uint64(b.crc)}}
}

// sent records that a producer sends a batch. It returns a function that records the answer.
func (c *checker) sent(id partitionID, b batchRef, acks int16) (answered func(clienthistory.Outcome, ids.Offset)) {
	v, r := c.clientView(id), b.asRecord()
	if b.ends {
		return func(clienthistory.Outcome, ids.Offset) {} // markers are not for consumers
	}
	i, again := v.sends[r.Value]
	if !again {
		i = len(v.Sends)
		v.sends[r.Value] = i
		v.Sends = append(v.Sends, clienthistory.Send{Value: r.Value, Content: r.Content, Invoked: c.s.now, AcksAll: acks == -1, Idempotent: b.producer != batch.NoProducerID})
	}
	return func(o clienthistory.Outcome, at ids.Offset) {
		s := &v.Sends[i]
		s.Completed, s.Outcome, s.Offset = c.s.now, o, int64(at)
	}
}

// polled records that a consumer read a batch.
func (c *checker) polled(id partitionID, consumer int32, b batchRef) {
	if !b.ends {
		v := c.clientView(id)
		v.Polls = append(v.Polls, clienthistory.Poll{Consumer: consumer, Invoked: c.s.now, Completed: c.s.now, Records: []clienthistory.Record{b.asRecord()}})
	}
}

// stored records the committed batches of a replica at the end of the run.
func (c *checker) stored(id partitionID, n *node, log *partlog.Log, committed []batchRef) {
	start := max(log.StartOffset(), min(c.history(id).remoteStart(), log.LocalStartOffset())) // a leader deletes remote segments for all replicas
	l := clienthistory.Log{Replica: int32(n.id), Start: int64(start), End: int64(c.history(id).end())}
	for _, b := range committed {
		if !b.ends {
			l.Records = append(l.Records, b.asRecord())
		}
	}
	v := c.clientView(id)
	v.Logs = append(v.Logs, l)
	if p, err := n.replicas.GetByID(id.topic, id.index); err == nil && p.Leader().Leader == n.id {
		v.Lookups = append(v.Lookups, clienthistory.Lookup{Kind: clienthistory.Earliest, Invoked: c.s.now, Completed: c.s.now, Offset: l.Start})
	}
}

// checkClients checks what the clients saw during the whole run.
func (c *checker) checkClients() {
	for _, v := range c.clients {
		if found := v.Check(); len(found) > 0 {
			fail("the clients saw violations: %v", found)
		}
	}
}
