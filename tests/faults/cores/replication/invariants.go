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
)

// checker checks the invariants after every event:
//
//   - log start ≤ last stable offset ≤ high watermark ≤ log end;
//   - no log starts after the highest offset that a client has asked to delete up to;
//   - the high watermark and the last stable offset never fall while a process leads in one epoch;
//   - a batch below any high watermark is the same on every replica, and never changes;
//   - remote storage has the committed batches from each replica's log start to its local start, in the replica's epochs;
//   - a leader of the latest epoch has every committed batch. This also holds after all replicas have crashed,
//     because the faults always leave one complete replica, which takes part in the recovery;
//   - a leader of the latest epoch has no record whose deletion was confirmed, except after all replicas have failed;
//   - an acknowledged batch (acks=all) is committed at the offset that the producer was told;
//   - consumers read only committed batches, and with isolation.level read_committed no batch after the first
//     record of an open transaction. Its end is decided when its producer sends the marker. After the restart of
//     a leader, consumers may read its records before the marker is committed. This is harmless, because a
//     repeated marker has the same result.
//
// The file isr_invariants.go contains the invariants of the ISR and of the partition's epochs, flushed.go
// that of fsync, power_cuts.go that of truncations, session_invariants.go those of sessions and leases, and
// replaced_leaders.go that of a leader with a successor.
type checker struct {
	s            *simulation
	partitions   map[partitionID]*history
	clients      map[partitionID]*clientView
	ackedBatches int
	missing      string // the reason why recovered() last returned false
	healedAcks   map[*producer]int
}

// partitionID identifies a partition. If a topic is deleted and created again, its partitions get new
// ids.
type partitionID struct {
	topic ids.TopicID
	index int32
}

// history contains what the checker knows about a partition. It remains when brokers crash.
type history struct {
	committed   []batchRef            // in the order of their offsets
	open        map[int64]transaction // by producer id; the transactions without a committed marker
	deletable   ids.Offset            // clients have asked to delete the records before this offset, and no others
	returnedEnd ids.Offset            // deleted records before this offset have returned
	deleted     ids.Offset            // DeleteRecords has confirmed that all records before this offset are deleted
	// start is the highest log start offset of a leader. Followers compare their logs with the leader's log only from
	// there on. So earlier records, which were deleted, may differ in the file of a follower.
	start ids.Offset
	// recovering is true from the election of the last known leader until this leader knows that it leads.
	recovering bool
	replicas   map[ids.NodeID]*replicaState

	// latestEpochs has the last epoch with batches in each replica's log, and its first offset, also while the broker
	// is down.
	latestEpochs map[ids.NodeID]ids.OffsetAndEpoch

	replacements []replacement
	unreplicated []unreplicatedAck
}

func (h *history) end() ids.Offset {
	if n := len(h.committed); n > 0 {
		return h.committed[n-1].next
	}
	return 0
}

// transaction is a transaction of one partition.
type transaction struct {
	first         ids.Offset
	producerEpoch int16
}

// commit adds a batch to the history.
func (h *history) commit(b batchRef) {
	h.committed = append(h.committed, b)
	if _, open := h.open[b.producer]; b.ends {
		delete(h.open, b.producer)
	} else if b.transactional && !open {
		h.open[b.producer] = transaction{b.base, b.producerEpoch}
	}
}

// stable returns the first offset of the oldest undecided transaction, or the end of the history if there is none.
func (c *checker) stable(h *history) ids.Offset {
	first := h.end()
	for _, p := range c.s.producers {
		if t, open := h.open[p.id]; open && t.producerEpoch == p.epoch { // each transaction has its own producer epoch
			first = min(first, t.first)
		}
	}
	return first
}

// batchRef identifies a batch. The CRC covers neither the offset nor the leader epoch.
type batchRef struct {
	base, next ids.Offset
	epoch      ids.LeaderEpoch
	crc        uint32
	producer   int64
	// producerEpoch is different for each transaction of a producer.
	producerEpoch int16
	sequence      int32 // of the first record
	// transactional is set for the batches and the marker of a transaction, and ends only for the marker.
	transactional, ends bool
}

func refOf(v batch.View) batchRef {
	return batchRef{v.BaseOffset(), v.NextOffset(), v.LeaderEpoch(), v.CRC(), v.ProducerID(), v.ProducerEpoch(), v.BaseSequence(), v.IsTransactional(), v.IsControl()}
}

// replacesDeleted reports whether a replica has written this batch in the place of a damaged batch whose
// records were deleted. The batches of all clients and coordinators have a sequence number or a producer id.
func (b batchRef) replacesDeleted() bool {
	return b.producer == batch.NoProducerID && b.sequence == batch.NoSequence
}

// replicaState is the last seen state of a replica in one process.
type replicaState struct {
	epoch         ids.LeaderEpoch
	leads         bool
	highWatermark ids.Offset
	stable        ids.Offset // the last stable offset
	compared      ids.Offset // up to this offset, the log was compared with history.committed
	localStart    ids.Offset // up to this offset, remote storage was compared with it
	end           ids.Offset
	hasTruncated  bool
}

func newChecker(s *simulation) *checker {
	return &checker{s: s, partitions: map[partitionID]*history{}, clients: map[partitionID]*clientView{}}
}

func (c *checker) history(id partitionID) *history {
	h := c.partitions[id]
	if h == nil {
		h = &history{open: map[int64]transaction{}, replicas: map[ids.NodeID]*replicaState{},
			latestEpochs: map[ids.NodeID]ids.OffsetAndEpoch{}}
		c.partitions[id] = h
	}
	return h
}

// latestHistory is the history of the latest topic of this name.
func (c *checker) latestHistory(tp ids.TopicPartition) *history {
	if t := c.s.controller.latest().Topics.ByName(tp.Topic); t != nil {
		return c.history(partitionID{t.ID, tp.Partition})
	}
	return &history{}
}

func (c *checker) stopped(n *node) {
	for _, h := range c.partitions {
		delete(h.replicas, n.id)
	}
}

// check runs after every event.
func (c *checker) check() {
	for _, n := range c.s.nodes {
		if !n.running() {
			continue
		}
		c.checkLease(n)
		for _, tp := range c.s.plan.partitions() {
			if log, _, open := n.logs.Partition(tp); open {
				if p, err := n.replicas.Get(tp); err == nil {
					c.replica(n, tp, p, log)
				}
			}
		}
	}
}

func (c *checker) replica(n *node, tp ids.TopicPartition, p *replica.Partition, log *partlog.Log) {
	start, stable, hw, end := log.StartOffset(), p.LastStable(), p.HighWatermark(), log.EndOffset()
	if start > stable || stable > hw || hw > end {
		fail("broker %d, %v: log start %d, last stable offset %d, high watermark %d, log end %d", n.id, tp, start, stable, hw, end)
	}
	id := partitionID{p.TopicID(), tp.Partition}
	h, leader := c.history(id), p.Leader()
	if start > h.deletable {
		fail("broker %d, %v: the log starts at %d, and only the records before %d were to be deleted", n.id, tp, start, h.deletable)
	}
	st := h.replicas[n.id]
	if st == nil {
		st = &replicaState{epoch: ids.NoEpoch}
		h.replicas[n.id] = st
	}
	leads := leader.Leader == n.id && n.registered // no request can reach a broker before it is registered
	if leads && st.leads && st.epoch == leader.Epoch && (hw < st.highWatermark || stable < st.stable) {
		fail("broker %d, %v: in leader epoch %d, the high watermark goes from %d to %d, and the last stable offset from %d to %d", n.id, tp, leader.Epoch, st.highWatermark, hw, st.stable, stable)
	}
	if leads && (!st.leads || st.epoch != leader.Epoch) && c.latestEpoch(id) == leader.Epoch {
		h.checkNewLeader(n, log, leader.Epoch)
	}
	if leads && c.latestEpoch(id) == leader.Epoch {
		if start < h.deleted {
			c.returned(n, id, start)
		}
		h.recovering, h.start = false, max(h.start, start)
	}
	st.epoch, st.leads, st.highWatermark, st.stable = leader.Epoch, leads, hw, stable
	h.noteLogEnd(n, st, log)
	committed := h.end()
	if st.compared = min(st.compared, end); st.compared < hw {
		c.compare(n, tp, h, log, st, hw)
	}
	if h.end() > committed {
		c.s.strikeAtDivergence(n, id, tp)
	}
	if local := log.LocalStartOffset(); local != st.localStart {
		c.remoteBatches(n, id, log.EpochHistory(), max(start, h.deletable, st.localStart), local)
		st.localStart = local
	}
	c.hasCommitted(n, id, end)
	if leads && n.open && c.mustKnow(n, p, h) {
		c.probeReplaced(n, p, end)
	}
}

// checkNewLeader checks that a leader has every committed batch. The length of its log does not show that: an unclean
// recovery may have elected a log that is long enough, but has other batches.
func (h *history) checkNewLeader(n *node, log *partlog.Log, epoch ids.LeaderEpoch) {
	if end := log.EndOffset(); end < h.end() {
		fail("broker %d leads %v in epoch %d with a log that ends at %d; batches up to %d are committed",
			n.id, log.TP(), epoch, end, h.end())
	}
	if h.end() <= max(log.LocalStartOffset(), h.start) {
		return
	}
	last := h.committed[len(h.committed)-1]
	if own, _ := log.EpochForOffset(last.next - 1); own != last.epoch {
		fail("broker %d leads %v in epoch %d with a batch of epoch %d in the place of the committed %+v",
			n.id, log.TP(), epoch, own, last)
	}
}

func (c *checker) latestEpoch(id partitionID) ids.LeaderEpoch {
	if t := c.s.controller.latest().Topics.ByID(id.topic); t != nil {
		return t.Partition(id.index).LeaderEpoch
	}
	return ids.NoEpoch
}

// compare checks that the batches of a replica before its high watermark are the committed batches.
func (c *checker) compare(n *node, tp ids.TopicPartition, h *history, log *partlog.Log, st *replicaState, hw ids.Offset) {
	st.compared = max(st.compared, log.LocalStartOffset(), h.start)
	batches, err := readBatches(log, st.compared, hw)
	if err != nil && n.damaged && errors.Is(err, partlog.ErrCorrupt) && st.compared < h.end() {
		// The damaged batch was already compared before the damage, so it is skipped here. At the end of the
		// run, equalReplicas compares it again.
		if st.compared = min(h.end(), hw); st.compared == hw {
			return
		}
		batches, err = readBatches(log, st.compared, hw)
	}
	if err != nil {
		fail("broker %d, %v: %v", n.id, tp, err)
	}
	for _, b := range batches {
		if b.replacesDeleted() {
			continue
		}
		if b.base < h.end() {
			if known := h.find(b.base); known != b {
				fail("broker %d, %v: batch %+v is below the high watermark %d, but %+v was committed", n.id, tp, b, hw, known)
			}
			continue
		}
		if b.base != h.end() {
			fail("broker %d, %v: batch %+v follows the committed end %d", n.id, tp, b, h.end())
		}
		h.commit(b)
	}
	st.compared = hw
}

func (h *history) find(base ids.Offset) batchRef {
	i, ok := slices.BinarySearchFunc(h.committed, base, func(b batchRef, at ids.Offset) int { return int(b.base - at) })
	if !ok {
		return batchRef{}
	}
	return h.committed[i]
}

// readBatches returns the batches of a log between two offsets.
func readBatches(log *partlog.Log, from, to ids.Offset) (out []batchRef, err error) {
	err = eachBatch(log, from, to, func(v batch.View) { out = append(out, refOf(v)) })
	return out, err
}

func mustReadBatches(n *node, log *partlog.Log, from, to ids.Offset) []batchRef {
	batches, err := readBatches(log, from, to)
	if err != nil {
		fail("broker %d, %v: %v", n.id, log.TP(), err)
	}
	return batches
}

// eachBatch calls f for every batch of a log between two offsets.
func eachBatch(log *partlog.Log, from, to ids.Offset, f func(batch.View)) error {
	for from < to {
		sl, err := log.Read(from, 1<<20, to, true)
		if err != nil {
			return err
		}
		data := make([]byte, sl.Len)
		if sl.Len > 0 {
			_, err = sl.ReadAt(data, 0)
		}
		sl.Release()
		if err == nil && len(data) == 0 {
			return fmt.Errorf("%w: nothing at %d of %d", partlog.ErrCorrupt, from, to)
		}
		if err != nil {
			fail("read %v at %d of %d: %d bytes, %v", log.TP(), from, to, len(data), err)
		}
		for len(data) > 0 {
			v, rest, err := batch.Next(data)
			if err != nil {
				fail("read %v at %d: %v", log.TP(), from, err)
			}
			if data = rest; v.NextOffset() > from {
				f(v)
				from = v.NextOffset()
			}
		}
	}
	return nil
}

// mayHaveMissed reports whether a batch may have been committed unseen. The checker runs between events, and a broker
// that resumes after a pause may commit a batch and delete its topic in one event.
func (c *checker) mayHaveMissed(id partitionID, offset ids.Offset) bool {
	return offset >= c.history(id).end() && c.s.controller.committedImage().Topics.ByID(id.topic) == nil
}

// acked verifies a batch that was acknowledged with acks=all.
func (c *checker) acked(id partitionID, offset ids.Offset, crc uint32, name string) {
	c.ackedBatches++
	if b := c.history(id).find(offset); b.crc != crc && !c.mayHaveMissed(id, offset) {
		fail("%s was acknowledged at offset %d of %v, where %+v is committed", name, offset, id, b)
	}
}

// consumed verifies a batch that a consumer received.
func (c *checker) consumed(id partitionID, v batch.View, by *consumer) {
	got, h := refOf(v), c.history(id)
	c.polled(id, by.id, got)
	if c.mayHaveMissed(id, got.base) {
		return
	}
	if b := h.find(got.base); b != got {
		fail("a consumer of %v received %+v, where %+v is committed", id, got, b)
	}
	if by.isolation == replica.Committed && got.base >= c.stable(h) {
		fail("a read_committed consumer of %v received %+v, but a transaction is open since offset %d", id, got, c.stable(h))
	}
}

func (c *checker) committedBatches() (n int) {
	for _, h := range c.partitions {
		n += len(h.committed)
	}
	return n
}

// recovered reports whether the cluster works again after the faults: all replicas are in sync, and every
// producer and consumer has made progress.
func (c *checker) recovered() bool {
	if c.healedAcks == nil {
		c.healedAcks = map[*producer]int{}
		for _, p := range c.s.producers {
			c.healedAcks[p] = p.acked
		}
	}
	c.missing = ""
	for _, n := range c.s.nodes {
		if n.damaged && !n.dead {
			c.missing = fmt.Sprintf("broker %d has a damaged batch", n.id)
			return false
		}
	}
	if n := c.s.controller.committedImage().Topics.Len(); n < c.s.plan.topics {
		c.missing = fmt.Sprintf("%d of %d topics exist", n, c.s.plan.topics)
		return false
	}
	c.s.controller.committedImage().Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			if !p.HasLeader() || len(p.ISR) < c.s.alive(p.Replicas) || p.Reassigning() {
				c.missing = fmt.Sprintf("%s-%d has leader %d and isr %v of %v", t.Name, i, p.Leader, p.ISR, p.Replicas)
			}
		}
		return c.missing == ""
	})
	for _, p := range c.s.producers {
		if c.missing == "" && p.acked < c.healedAcks[p]+2 {
			c.missing = fmt.Sprintf("producer %d of %v gets no acknowledgements", p.id, p.tp)
		}
	}
	for _, x := range c.s.consumers {
		end := c.latestHistory(x.tp).end()
		if x.isolation == replica.Committed {
			end = c.stable(c.latestHistory(x.tp))
		}
		if c.missing == "" && x.position < end-c.s.plan.mayLag() {
			c.missing = fmt.Sprintf("the consumer of %v is at %d of %d", x.tp, x.position, end)
		}
	}
	return c.missing == ""
}

// alive returns how many brokers of the list are not permanently dead.
func (s *simulation) alive(list []ids.NodeID) (count int) {
	for _, id := range list {
		if !s.node(id).dead {
			count++
		}
	}
	return count
}

// equalReplicas checks that all replicas have the same committed batches in the end.
func (c *checker) equalReplicas() {
	for _, n := range c.s.nodes {
		for _, tp := range c.s.plan.partitions() {
			log, _, open := n.logs.Partition(tp)
			p := c.s.controller.committedImage().Topics.Partition(tp)
			if !open || p == nil || !isMember(p.ISR, n.id) {
				continue
			}
			h := c.latestHistory(tp)
			got, err := readBatches(log, log.LocalStartOffset(), min(h.end(), log.EndOffset()))
			if err != nil {
				fail("broker %d, %v: %v", n.id, tp, err)
			}
			id := partitionID{c.s.controller.latest().Topics.ByName(tp.Topic).ID, tp.Partition}
			got = append(c.remoteBatches(n, id, log.EpochHistory(), max(log.StartOffset(), h.remoteStart()), log.LocalStartOffset()), got...)
			got = slices.DeleteFunc(got, batchRef.replacesDeleted)
			if log.EndOffset() < h.end() || !slices.Equal(got, h.committed[len(h.committed)-len(got):]) {
				fail("broker %d is in the isr of %v and lacks committed batches: its log ends at %d of %d", n.id, tp, log.EndOffset(), h.end())
			}
			c.stored(id, n, log, got)
		}
	}
}
