package replication

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	clienthistory "github.com/gregorbroker/gregor/tests/history"
)

// target is the partition that a client uses, and what the client knows about it.
type target struct {
	s     *simulation
	tp    ids.TopicPartition
	topic ids.TopicID     // the latest topic of this name
	epoch ids.LeaderEpoch // latest leader epoch
}

// producer is an idempotent producer for one partition. It repeats each batch until the batch is
// acknowledged. Therefore the log must contain each acknowledged batch exactly once.
type producer struct {
	target
	id       int64
	epoch    int16
	acks     int16
	sequence int32
	value    int
	acked    int
	ackedAt  topicOffset // the last acknowledged batch
	// transactional producers write transactions of several batches. The field `open` is true if a transaction is open.
	transactional, open bool
}

const produceTimeout = 1500 // ms

// metadata returns the metadata image of a random broker. The image may be outdated.
func (s *simulation) metadata() *image.Image {
	if n := s.nodes[s.rnd.IntN(len(s.nodes))]; n.open {
		return n.replicas.Image()
	}
	return nil
}

// leader returns the partition's leader according to the metadata of a random broker. A client ignores
// metadata if it already knows a newer topic of the same name or a newer leader epoch.
func (t *target) leader() (*node, *image.Partition) {
	img := t.s.metadata()
	if img == nil {
		return nil, nil
	}
	topic := img.Topics.ByName(t.tp.Topic)
	if topic == nil || t.s.created[topic.ID] < t.s.created[t.topic] {
		return nil, nil
	}
	if topic.ID != t.topic {
		t.topic, t.epoch = topic.ID, ids.NoEpoch
	}
	p := topic.Partition(t.tp.Partition)
	if !p.HasLeader() || p.LeaderEpoch < t.epoch {
		return nil, nil
	}
	t.epoch = p.LeaderEpoch
	return t.s.node(p.Leader), p
}

// produce sends the next batch.
func (p *producer) produce() {
	if p.s.idle {
		p.s.after(100, p.produce)
		return
	}
	if p.open && p.s.chance(0.4) {
		p.endTransaction()
		return
	}
	p.open = p.transactional
	count := int(p.s.between(1, p.s.plan.batchRecords))
	b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: p.id, Epoch: p.epoch, Sequence: p.sequence}, Transactional: p.transactional})
	first := p.value + 1
	for range count {
		p.value++
		b.Append(p.s.wall(), nil, fmt.Appendf(nil, "p%d-%d", p.id, p.value), nil)
	}
	data, err := b.Bytes()
	if err != nil {
		fail("producer %d: %v", p.id, err)
	}
	p.sequence += int32(count)
	p.send(data, first)
}

// endTransaction appends the marker of a transaction, as the transaction coordinator does. The next transaction has
// a new producer epoch, so that a delayed copy of the marker cannot end it.
func (p *producer) endTransaction() {
	b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: p.id, Epoch: p.epoch, Sequence: -1}, Transactional: true, Control: true})
	m := batch.EndTxnMarker{Commit: p.s.chance(0.7)}
	b.AppendControl(p.s.wall(), m.Type(), m.AppendTo(nil))
	data, err := b.Bytes()
	if err != nil {
		fail("producer %d: %v", p.id, err)
	}
	p.open, p.sequence, p.epoch = false, 0, p.epoch+1
	p.send(data, p.value)
}

func (p *producer) send(data []byte, first int) {
	again := func() { p.s.after(p.s.between(20, 200), func() { p.send(data, first) }) }
	to, _ := p.leader()
	if to == nil {
		again()
		return
	}
	topic, origin := p.topic, partlog.Client
	if batch.View(data).IsControl() {
		origin = partlog.Coordinator
	}
	answered := p.s.checker.sent(partitionID{topic, p.tp.Partition}, refOf(data), p.acks)
	p.s.append(to, partitionID{topic, p.tp.Partition}, data, replica.AppendOptions{Acks: p.acks, Origin: origin, Epoch: ids.NoEpoch}, func(r replica.AppendResult, err error) {
		if err == nil {
			err = r.Err
		}
		if errors.Is(err, producers.ErrOutOfOrderSequence) && p.acks == -1 {
			fail("producer %d of %v: %v, but all earlier batches were acknowledged", p.id, p.tp, err)
		}
		if err != nil {
			again()
			return
		}
		p.acked++
		p.ackedAt = topicOffset{topic, r.FirstOffset}
		answered(clienthistory.OK, r.FirstOffset)
		if p.acks == -1 {
			p.s.checker.acked(partitionID{topic, p.tp.Partition}, r.FirstOffset, batch.View(data).CRC(), fmt.Sprintf("p%d-%d", p.id, first))
		}
		p.s.after(p.s.between(1, p.s.plan.produceEvery), p.produce)
	})
}

// append sends a batch to a broker. The function `end` handles the response.
func (s *simulation) append(to *node, id partitionID, data []byte, o replica.AppendOptions, end func(replica.AppendResult, error)) {
	request(s, clientID, to, produceTimeout, func(reply func(replica.AppendResult)) {
		part, err := to.replicas.GetByID(id.topic, id.index)
		if err != nil {
			reply(replica.AppendResult{Err: err})
			return
		}
		arrived := s.now
		to.append(part, slices.Clone(data), o, func(r replica.AppendResult) {
			if o.Acks == 1 && s.now > arrived && !s.plan.byCount {
				s.hit(HeldWrite)
			}
			if r.Err == nil && !to.replicas.HasLease() {
				s.hit(WriteWithoutLease)
			}
			if r.Err == nil && o.Acks == 1 {
				s.checker.ackedByLeader(to, part, r.FirstOffset, batch.View(data).CRC())
			}
			if r.Err == nil && o.Acks == -1 {
				checkAcknowledgingISR(part)
			}
			reply(r)
		})
	}, end)
}

// append calls Partition.Append. Only a task can block.
func (n *node) append(p *replica.Partition, data []byte, o replica.AppendOptions, done func(replica.AppendResult)) {
	if !p.PausesAppends() {
		p.Append(data, o, done)
		return
	}
	n.s.hit(PausedWrite)
	n.tasks.Go(func() { p.Append(data, o, done) })
}

// consumer reads one partition, beginning with the first record. It reads from the leader or from
// another replica (KIP-392).
type consumer struct {
	target
	id        int32
	isolation replica.Isolation
	position  ids.Offset
}

const fetchTimeout = 1000 // ms

type consumed struct {
	data []byte
	end  ids.Offset // the high watermark
	err  error
}

// mayLag is the number of records that a consumer which keeps up may be behind. Producers go on while it reads.
func (p *plan) mayLag() ids.Offset { return ids.Offset(10 * p.batchRecords) }

func (c *consumer) fetch() {
	again := func() { c.s.after(c.s.between(20, 300), c.fetch) }
	before := c.topic
	to, p := c.leader()
	if c.topic != before {
		c.position = 0
	}
	topic := c.topic
	if to != nil && c.s.chance(0.3) {
		to = c.s.node(p.Replicas[c.s.rnd.IntN(len(p.Replicas))])
	}
	if to == nil {
		again()
		return
	}
	request(c.s, clientID, to, fetchTimeout, func(reply func(consumed)) {
		part, err := to.replicas.GetByID(topic, c.tp.Partition)
		if err != nil {
			reply(consumed{err: err})
			return
		}
		r, err := part.Read(replica.ReadOptions{From: c.position, MaxBytes: 4000, MinOneBatch: true, Isolation: c.isolation, AnyReplica: true, Remote: true, CurrentEpoch: p.LeaderEpoch, LastFetchedEpoch: ids.NoEpoch})
		out := consumed{end: r.HighWatermark, err: err}
		if err == nil && r.Slice.Len > 0 {
			out.data = make([]byte, r.Slice.Len)
			_, out.err = r.Slice.ReadAt(out.data, 0)
		}
		if err == nil {
			r.Slice.Release()
		}
		reply(out)
	}, func(r consumed, err error) {
		for data := r.data; err == nil && r.err == nil && len(data) > 0; {
			v, rest, err := batch.Next(data)
			if err != nil {
				fail("consumer of %v at %d: %v", c.tp, c.position, err)
			}
			c.s.checker.consumed(partitionID{topic, c.tp.Partition}, v, c)
			data, c.position = rest, max(c.position, v.NextOffset())
		}
		if len(r.data) > 0 && c.position+c.s.plan.mayLag() < r.end {
			c.s.after(1, c.fetch)
			return
		}
		again()
	})
}
