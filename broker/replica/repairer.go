package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// repairer replaces damaged batches by the copies of other replicas. The ISR does not change: the log
// keeps its length, and only the damaged bytes are written. A partition is queued whenever its log
// learns of a damaged batch.
type repairer struct {
	m    *Manager
	wake chan struct{} // capacity 1

	mu    sync.Mutex // guards queue; no other lock is acquired while mu is held
	queue []*Partition
}

const (
	// repairPause is the time between two rounds of repairs. It is needed because every read of a damaged
	// batch requests another round.
	repairPause = time.Second
	// repairRetry is the longest time after which a failed repair is repeated. A replica that has just started may
	// not know yet which records the leader has deleted.
	repairRetry = 10 * time.Second
	// repairsPerRound is the number of batches after which other partitions get their turn.
	repairsPerRound = 256
)

func newRepairer(m *Manager) *repairer { return &repairer{m: m, wake: make(chan struct{}, 1)} }

func (r *repairer) enqueue(p *Partition) {
	if r.m.opts.DialBroker == nil {
		return
	}
	r.mu.Lock()
	if !slices.Contains(r.queue, p) {
		r.queue = append(r.queue, p)
	}
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default: // a wake-up is pending already
	}
}

func (p *Partition) requestRepair() { p.m.repairer.enqueue(p) }

// ReportDamage takes the error of a reader of a slice. If it names a damaged batch, that batch is no longer served, its repair
// begins, and the result wraps partlog.ErrCorrupt.
func (p *Partition) ReportDamage(err error) error {
	if log := p.log.Load(); log != nil {
		return log.ReportDamage(err)
	}
	return err
}

// suspiciousRepeats is the number of fetches in a row at one offset after which the leader verifies the records. A follower
// cannot tell the leader that it has found a wrong CRC; it only asks again.
const suspiciousRepeats = 3

// countRepeatLocked must be called before the core learns of a fetch. It reports whether the records must be verified.
func (p *Partition) countRepeatLocked(o *ReadOptions, hasRecords bool) bool {
	for i := range p.core.followers {
		if f := &p.core.followers[i]; f.id == o.Follower.ID {
			if f.repeats++; f.end != o.From || !hasRecords {
				f.repeats = 0
			}
			return f.repeats >= suspiciousRepeats
		}
	}
	return false
}

// run repairs the queued partitions until the manager stops.
func (r *repairer) run() {
	defer r.m.workers.Done()
	var failed []*Partition
	for rounds := 0; !r.m.workers.stopping(); {
		wait := time.Duration(0) // no limit
		if rounds++; len(failed) > 0 {
			wait = backoff.Delay(repairPause/4, repairRetry, rounds)
		} else {
			rounds = 0
		}
		r.m.opts.Tasks.Sleep(r.m.workers.stop, r.wake, wait)
		r.mu.Lock()
		queue := r.queue
		r.queue = nil
		r.mu.Unlock()
		for _, p := range failed {
			if !slices.Contains(queue, p) {
				queue = append(queue, p)
			}
		}
		failed = slices.DeleteFunc(queue, func(p *Partition) bool {
			done, _ := unlessHangs(r.m.disks, p, func() bool { return p.repair(r.m.workers.ctx) })
			return done || p.offline.Load()
		})
		r.m.opts.Tasks.Sleep(r.m.workers.stop, nil, repairPause)
	}
}

// repair replaces the missing records and the damaged batches of a partition. It returns false if a later attempt may succeed.
func (p *Partition) repair(ctx context.Context) (done bool) {
	log, reg := p.log.Load(), p.m.Image().Topics.Partition(p.TP())
	if reg == nil {
		return true
	}
	if done = p.repairLosses(ctx, reg); log == nil {
		return done
	}
	// A repair may uncover the next damaged batch. A bad sector has dozens of small ones.
	for tried, before := map[ids.Offset]bool{}, -1; before < len(tried) && len(tried) < repairsPerRound; {
		before = len(tried)
		for _, base := range log.DamagedBatches() {
			if !tried[base] {
				tried[base], done = true, (repairBatch(ctx, p, log, reg, base) || len(reg.Replicas) < 2) && done
			}
		}
	}
	if p.LastStable() < p.HighWatermark() && !p.isRetired() { // the producer state may have been unreadable, and no append may follow
		if _, err := log.ActiveProducers(); err != nil {
			return done && log.Defects().Has(defects.Damage) // a full disk may get space again
		}
		publishRebuilt(p, log)
	}
	return done
}

// repairBatch reports whether it has replaced a damaged batch.
func repairBatch(ctx context.Context, p *Partition, log *partlog.Log, reg *image.Partition, base ids.Offset) bool {
	source := newCopySource(ctx, p, log, reg, integrity.DamagedBatch)
	defer source.close()
	err := source.replaceBatch(base)
	if err == nil {
		p.m.log.Warn("A damaged batch was replaced by the copy of another replica",
			zap.Stringer("partition", p.TP()), zap.Int64("offset", int64(base)), zap.Int32("broker", int32(source.asked)))
	}
	unfit, unreached := source.answers.Has(integrity.Unfit), source.answers.Has(integrity.Unreached|integrity.Lacks)
	if err != nil && (!slices.Contains(log.DamagedBatches(), base) || unfit && replaceSegment(ctx, p, log, reg)) {
		err = nil
	}
	if err != nil && (!unreached || base < log.LocalStartOffset()) && !p.m.workers.stopping() {
		if log.GiveUpRepair(base); len(reg.Replicas) < 2 && replaceDeletedAlone(log, base) {
			err = nil
		}
	}
	if err == nil {
		p.unrepaired.CompareAndSwap(true, log.Defects().Has(defects.Damage))
	} else if !p.unrepaired.Swap(true) { // log only the first failure, because every read begins another attempt
		p.m.log.Error("A damaged batch cannot be replaced", zap.Stringer("partition", p.TP()), zap.Int64("offset", int64(base)), zap.Error(err))
	}
	return err == nil
}

// unreadableBatches returns the offsets at which damage stops readers. A deleted batch counts if it hides the log start.
func unreadableBatches(log *partlog.Log) (out []logdir.Loss) {
	start := log.LocalStartOffset()
	for _, base := range log.DamagedBatches() {
		if base < start {
			first, err := log.Read(start, 1, log.EndOffset(), true)
			if first.Release(); err == nil {
				continue
			}
			base = start
		}
		out = append(out, logdir.Loss{Topic: log.TP().Topic, Partition: log.TP().Partition, From: base, To: base + 1, Damaged: true})
	}
	return out
}

// replaceDeletedAlone overwrites a deleted batch of the only replica if its damage hides the producer state. It reports whether it did.
func replaceDeletedAlone(log *partlog.Log, base ids.Offset) bool {
	start := log.LocalStartOffset()
	if base >= start {
		return false
	}
	if _, err := log.ActiveProducers(); err == nil {
		return false
	}
	// No replica supplies the first batch after the log start. Its offset is enough if an index entry lies between it and the damage.
	return log.ReplaceDeleted(base, batch.Empty(start, start+1, ids.NoEpoch, batch.HeaderSize)) == nil
}

// replaceSegment copies the first damaged segment as a whole, if it is sealed. It is for damage that hides where a batch belongs.
func replaceSegment(ctx context.Context, p *Partition, log *partlog.Log, reg *image.Partition) bool {
	base, next := log.FirstDamagedSegment()
	if base == next || next > p.HighWatermark() || log.Config().Compact { // see refillCompacted
		return false
	}
	source := newCopySource(ctx, p, log, reg, integrity.DamagedSegment)
	defer source.close()
	if log.Refill(base, source) != nil {
		return false
	}
	p.m.log.Warn("A damaged segment was replaced by the copy of another replica", zap.Stringer("partition", p.TP()), zap.Int64("offset", int64(base)))
	publishRebuilt(p, log)
	p.tierChanged()
	p.requestRepair() // other segments may be damaged too
	return true
}

func newCopySource(ctx context.Context, p *Partition, log *partlog.Log, reg *image.Partition, need integrity.Need) *copySource {
	replicas := integrity.Replicas{Self: p.m.opts.Node, Leader: reg.Leader, All: reg.Replicas, InSync: reg.ISR}
	return &copySource{peerReader: p.m.newPeerReader(p.TopicID(), p.TP()), ctx: ctx, log: log, need: need, replicas: replicas}
}
