package replica

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Append appends batches to a partition that this broker leads. It calls done() exactly once: on this
// goroutine if the result is known at once, otherwise on the goroutine that advances the high
// watermark or flushes the log. Append writes the assigned offsets into the given bytes, and does not use
// these bytes after it has returned. It blocks while a leadership transfer pauses the partition.
func (m *Manager) Append(tp ids.TopicPartition, batches []byte, o AppendOptions, done func(AppendResult)) {
	p, err := m.Get(tp)
	if err != nil {
		done(AppendResult{Err: err, Leader: m.leaderOf(tp)})
		return
	}
	p.Append(batches, o, done)
}

// Append does the same as Manager.Append, for a partition that the caller has already looked up.
func (p *Partition) Append(batches []byte, o AppendOptions, done func(AppendResult)) {
	log, leader, err := o.prepareAndLock(p, batches)
	if err == nil && o.mayBeReuse(log, batches) {
		p.mu.Unlock()
		o.Sender.Reuse = o.findReuse(p, log, batches)
		log, leader, err = o.prepareAndLock(p, batches)
	}
	if err != nil {
		done(AppendResult{AppendInfo: nothingAppended, Err: err, Leader: leader})
		return
	}
	result, g := p.appendLocked(log, batches, o)
	if result.skipped {
		done = skippedMarker{p, p.core.role.epoch, p.m.opts.Monotonic(), done}.answer
	}
	held := o.Acks == 1 && !p.mayAckUnreplicated()
	if held {
		p.m.Impairments.holdsWrites.Store(true)
	}
	awaitsFollowers := o.Acks == -1 || held
	switch {
	case result.Err != nil:
	case awaitsFollowers && result.LastOffset >= p.core.highWatermark:
		p.unacked, done = append(p.unacked, unacked{o.Origin, held, result.LastOffset, result, done}), nil
	case o.Acks == 1 && result.LastOffset >= p.core.flushedEnd():
		p.unflushed, done = append(p.unflushed, unacked{o.Origin, false, result.LastOffset, result, done}), nil
	}
	p.mu.Unlock()
	if done != nil {
		done(result) // answer the producer before waking the waiting fetches
	}
	if o.Wakes != nil {
		o.Wakes.add(p, &g)
		return
	}
	p.announce(&g, false)
}

// prepareAndLock is lockForAppend for a batch that may come from a client. Its check reads every record, and a codec
// waits for a slot. With the lock, followers and other applications would wait behind each connection of this client.
//
// Normally the batch is prepared first, so that the lock is taken once. After a refusal, such as for too few replicas,
// clients repeat their batches. The order is then reversed, so that these batches are not decompressed.
func (o *AppendOptions) prepareAndLock(p *Partition, batches []byte) (*partlog.Log, ids.LeaderAndEpoch, error) {
	log, wasRefusing := p.log.Load(), p.refusing.Load()
	prepares := !wasRefusing && p.refusal() == nil && o.needsPrepare(p, log)
	for {
		if prepares {
			log.Checker().Prepare(batches, p.m.opts.Clock(), &o.Sender)
		}
		locked, leader, err := p.lockForAppend(*o, len(batches))
		if refuses := err != nil; refuses != wasRefusing {
			p.refusing.Store(refuses)
		}
		if err != nil || !o.needsPrepare(p, locked) {
			return locked, leader, err
		}
		p.mu.Unlock()
		log, prepares = locked, true
	}
}

// needsPrepare reports whether the append would check a client's batch. The log is nil until it is opened.
func (o *AppendOptions) needsPrepare(p *Partition, log *partlog.Log) bool {
	isUnchecked := o.Origin == partlog.Client && log != nil && log.Checker().NeedsPrepare(&o.Sender)
	return isUnchecked && p.topic.source.get() == "" && !o.awaitsConfirmation(log)
}

// awaitsConfirmation reports whether the append will probably end with ErrUnconfirmed, before it reads the records.
func (o *AppendOptions) awaitsConfirmation(log *partlog.Log) bool {
	c := o.Transaction
	return c != nil && !c.Confirmed && log.LacksTransaction(c.ProducerID, c.Epoch)
}

// AppendLocal appends like Append, but returns without waiting for the high watermark. Coordinators
// use it. They learn of a new high watermark through OnHighWatermark.
func (p *Partition) AppendLocal(batches []byte, o AppendOptions) (partlog.AppendInfo, error) {
	log, _, err := p.lockForAppend(o, len(batches))
	if err != nil {
		return nothingAppended, err
	}
	result, g := p.appendLocked(log, batches, o)
	p.mu.Unlock()
	p.announce(&g, false)
	return result.AppendInfo, result.Err
}

// SlotsOf returns the slots for decompression of a partition's node, which may be nil.
func SlotsOf(p *Partition) *batch.Slots { return p.m.opts.Logs.Slots() }

// MaxBatchBytes returns max.message.bytes, the size limit of a batch.
func (p *Partition) MaxBatchBytes() int32 { return p.topic.settings().Log.MaxMessageBytes }

var nothingAppended = partlog.AppendInfo{FirstOffset: ids.NoOffset, LastOffset: ids.NoOffset, LogAppendTime: -1, LogStartOffset: ids.NoOffset}

// appendLocked appends to the log. The high watermark advances at once if no follower is in
// the ISR.
func (p *Partition) appendLocked(log *partlog.Log, batches []byte, o AppendOptions) (result AppendResult, g progress) {
	result.AppendInfo = nothingAppended
	x := p.conditions()
	var err error
	switch source := p.topic.source.get(); {
	case o.Origin == partlog.Backup:
		err = p.topic.source.checkCopy(o.Source, log.Config())
	case source == "":
	case o.Origin == partlog.Client:
		err = p.findRetriedLocked(log, batches, &result.AppendInfo, closedTopicError{p.topic.name, source})
	default: // coordinators write only markers to topics that can be closed
		result.skipped, err = p.guards.skipMarker(log, batches, o.Fence, p.topic.id, p.core.role.epoch, p.integrity.load().ExpectsCopy())
	}
	if result.skipped { // an earlier attempt may have appended the marker, so the answer waits until the whole log is committed
		result.LastOffset, result.Duplicate = log.EndOffset()-1, true
	}
	if err == nil && !result.Duplicate {
		err = p.writeLocked(log, batches, o, &result)
	}
	if isGap(err) && p.m.refused.explainsGap(p.TP(), p.TopicID(), batches) {
		err = fmt.Errorf("%v: %w", err, ErrMayOvertake)
	}
	p.topic.counters.countAppend(len(batches), &result.AppendInfo, err)
	if err != nil {
		err = p.appendErrorLocked(log, err)
	}
	if err != nil && o.Origin == partlog.Backup && result.Bytes > 0 { // the first batches are stored, and a repetition skips them
		p.checkFlushLocked(log)
		p.core.onAppend(log.EndOffset(), result.Bytes, &x)
		g = p.progressLocked(log, result.Bytes, false)
	}
	if err != nil {
		result.Err = err
		result.Leader = ids.LeaderAndEpoch{Leader: p.core.role.leader, Epoch: p.core.role.epoch}
		return result, g
	}
	if o.Fence != nil {
		p.guards.noteMarker(o.Fence, o.Origin, result.skipped, x.now)
	}
	if o.Acks != -1 {
		p.maybeAcknowledged = max(p.maybeAcknowledged, result.LastOffset+1)
	}
	if len(p.core.followers) > 0 {
		written := p.m.opts.Monotonic()
		p.m.Delays.noteAppend(written - x.now)
		if o.Acks != -1 && o.Origin == partlog.Client {
			p.topic.unsafe.note(written, x.maxLag)
		}
	}
	if result.Rolled {
		p.tierChanged()
	}
	if result.Duplicate {
		p.startFlushLocked(log) // the first copy may have had acks=all
	} else {
		p.checkFlushLocked(log)
		p.core.onAppend(result.LastOffset+1, result.Bytes, &x)
		g = p.progressLocked(log, result.Bytes, result.FirstUnstableChanged)
	}
	return result, g
}

// writeLocked checks the batches against their producer's earlier requests, and passes them to the log.
func (p *Partition) writeLocked(log *partlog.Log, batches []byte, o AppendOptions, result *AppendResult) (err error) {
	if o.Transaction != nil {
		if err = p.guards.checkTransaction(log, o.Transaction, p.core.role.epoch); errors.Is(err, producers.ErrOutOfOrderSequence) {
			result.LogStartOffset = log.StartOffset()
		}
	}
	if err == nil && o.Origin == partlog.Client {
		err = p.checkOrderLocked(log, batches, &o)
	}
	if err == nil && o.Fence != nil {
		err = p.guards.checkMarker(o.Fence, p.topic.id, p.core.role.epoch)
	}
	if err == nil && o.At != nil && *o.At != log.EndOffset() {
		err = partlog.ErrOffsetOutOfRange
	}
	if err != nil {
		return err
	}
	now := p.m.opts.Clock() // not conditions.now, which ignores changes of the system time
	result.AppendInfo, err = log.AppendAsLeader(batches, p.core.role.epoch, o.Origin, now, &o.Sender)
	if o.Origin == partlog.Client && (result.Duplicate || result.MayBeRetry) {
		err = p.findRetriedLocked(log, batches, &result.AppendInfo, err)
	}
	p.noteFullDisk(err, o.Origin, len(batches))
	result.LogStartOffset = log.StartOffset()
	return err
}

// findRetriedLocked searches the log for a batch whose sequence numbers were used, and returns nil if it is stored.
// It releases p.mu meanwhile.
func (p *Partition) findRetriedLocked(log *partlog.Log, batch []byte, info *partlog.AppendInfo, refusal error) error {
	epoch := p.core.role.epoch
	*info = nothingAppended
	p.mu.Unlock()
	found, err := log.FindRetried(batch)
	p.mu.Lock()
	if _, deposed := p.writableLocked(AppendOptions{Epoch: ids.NoEpoch}); deposed != nil || p.core.role.epoch != epoch {
		return cmp.Or(deposed, ErrNotLeader) // a follower may have truncated the batch
	}
	if !found.Duplicate {
		return cmp.Or(err, refusal, producers.ErrSequenceUsed)
	}
	*info = found
	return nil
}

// CheckTransaction returns the error that the check c would cause in an append now. The group
// coordinator calls it just before it appends offsets, on the goroutine that also appends the markers
// of the partition.
func (p *Partition) CheckTransaction(c *TransactionCheck) error {
	if err := p.refusal(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	log, err := p.writableLocked(AppendOptions{Epoch: ids.NoEpoch})
	if err != nil {
		return err
	}
	return p.guards.checkTransaction(log, c, p.core.role.epoch)
}

// Wakes is a list of partitions. A request has appended to these partitions, or has committed records
// in them. After the handler has answered the request, Run wakes the fetches that wait for these
// partitions.
type Wakes struct {
	list  []wake
	first [1]wake // avoids an allocation for one partition
}

type wake struct {
	p *Partition
	g progress
}

func (w *Wakes) add(p *Partition, g *progress) {
	// A fetch that begins to wait from now on sees the new positions.
	nobodyWaits := p.Waiters.Len() == 0 && len(g.completed) == 0 && p.topic.onHighWatermark == nil
	if g.moved == 0 || nobodyWaits {
		return
	}
	if w.list == nil {
		w.list = w.first[:0]
	}
	w.list = append(w.list, wake{p, *g})
}

// Waiting reports whether a fetch waits for one of the partitions.
func (w *Wakes) Waiting() bool {
	for i := range w.list {
		if w.list[i].p.Waiters.Len() > 0 {
			return true
		}
	}
	return false
}

// Run wakes the waiting fetches. One fetch of each partition is answered on this goroutine. Afterwards w is empty.
func (w *Wakes) Run() {
	for i := range w.list {
		w.list[i].p.announce(&w.list[i].g, true)
	}
	clear(w.list)
	w.list = w.list[:0]
}

// completedAppends are appends whose result is known.
type completedAppends []unacked

func (o completedAppends) complete() {
	for _, u := range o {
		u.done(u.result)
	}
}

// takeCompletedLocked removes and returns the appends that are below the high watermark, or flushed if they have acks=1.
// If err is not nil, it returns all pending appends with this error. In this case the leadership or the log
// directory is lost, and it depends on the next leader whether the records are kept.
func (p *Partition) takeCompletedLocked(err error) completedAppends {
	committed := p.unacked.takeBefore(p.core.highWatermark, err, &p.core.role)
	return append(committed, p.unflushed.takeBefore(p.core.flushedEnd(), err, &p.core.role)...)
}

// pendingAppends wait for their answers, in the order of their offsets.
type pendingAppends []unacked

// takeBefore removes and returns the appends that end before an offset. If err is not nil, it takes all, and gives them this
// error and the leader.
func (list *pendingAppends) takeBefore(end ids.Offset, err error, r *role) completedAppends {
	pending, n := *list, 0
	for n < len(pending) && (err != nil || pending[n].last < end) {
		if err != nil {
			pending[n].result.Err = err
			pending[n].result.Leader = ids.LeaderAndEpoch{Leader: r.leader, Epoch: r.epoch}
		}
		n++
	}
	if n == 0 {
		return nil
	}
	*list = pending[n:]
	if n == len(pending) {
		*list = nil
	}
	return completedAppends(pending[:n:n])
}
