package archive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// CutTransactions lets the result of Until end at a boundary of transactions. If some record of a transaction follows the
// selected ends, it leaves out that transaction and the later ones of its producer. The run before the time keeps all of its
// transactions, so the offsets of that run skip nothing.
//
// Packs contain no markers, so only an epoch can identify a transaction. For a producer that is not among base.EpochProducers,
// the function sets base.SplitTransactions instead.
func (s *Store) CutTransactions(ctx context.Context, base *Run, list []*Selection) error {
	firstLate := map[int64]int16{} // the lowest epoch after the ends, by producer
	for _, selected := range list {
		if err := s.findLateEpochs(ctx, selected, firstLate); err != nil {
			return fmt.Errorf("topic %s: %w", selected.Name, err)
		}
	}
	for _, producer := range slices.Sorted(maps.Keys(firstLate)) {
		if _, endsEpochs := slices.BinarySearch(base.EpochProducers, producer); !endsEpochs {
			base.SplitTransactions = fmt.Sprintf("the backup does not show where the transactions of producer %d end, as for a client without KIP-890; "+
				"--run without --until ends at a boundary", producer)
			delete(firstLate, producer)
		}
	}
	for _, selected := range list {
		if err := s.leaveOutEpochs(ctx, selected, firstLate); err != nil {
			return fmt.Errorf("topic %s: %w", selected.Name, err)
		}
	}
	return nil
}

// addTransactions adds what a later run knows about transactions.
func (r *Run) addTransactions(later *Run) {
	r.EpochProducers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.EpochProducers, later.EpochProducers))))
	r.FollowsTransactions = r.FollowsTransactions && later.FollowsTransactions
	if r.SplitTransactions == "" {
		r.SplitTransactions = later.SplitTransactions
	}
}

// newTransactions returns `after` with only the offsets that can contain a transaction which `before` lacks or leaves out.
// It omits the partitions that the selection takes from `before` alone.
func (s *Selection) newTransactions(before, after *Topic) *Topic {
	found := after.withPartitions(len(after.Partitions))
	for i := range found.Partitions {
		old, p := before.partition(i), &found.Partitions[i]
		if old.History == p.History {
			for _, l := range old.LeftOut {
				old.End = min(old.End, l.From)
			}
			p.Start = max(p.Start, old.End)
		}
		if p.TransactionalEnd <= p.Start || s.Parts[1].Partitions[i].End == 0 && s.Partitions[i].End > 0 {
			p.Start = p.End
		}
	}
	return found
}

func (s *Store) findLateEpochs(ctx context.Context, selected *Selection, firstLate map[int64]int16) error {
	if selected.transactions == nil {
		return nil
	}
	late := selected.transactions.withPartitions(len(selected.Partitions))
	for i := range late.Partitions {
		p := &late.Partitions[i]
		p.Start = min(max(p.Start, selected.Partitions[i].End), p.End)
	}
	return s.eachTransactional(ctx, late, func(_ int32, v batch.View) {
		if epoch, exists := firstLate[v.ProducerID()]; !exists || v.ProducerEpoch() < epoch {
			firstLate[v.ProducerID()] = v.ProducerEpoch()
		}
	})
}

// leaveOutEpochs also counts the records that the later run leaves out again, because the selection may end among them.
func (s *Store) leaveOutEpochs(ctx context.Context, selected *Selection, firstLate map[int64]int16) error {
	if selected.transactions == nil {
		return nil
	}
	early := selected.transactions.withPartitions(len(selected.Partitions))
	for i := range early.Partitions {
		p := &early.Partitions[i]
		p.End, p.LeftOut = max(min(p.End, selected.Partitions[i].End), p.Start), nil
	}
	leftOut := make([][]LeftOut, len(early.Partitions))
	err := s.eachTransactional(ctx, early, func(partition int32, v batch.View) {
		epoch, isCut := firstLate[v.ProducerID()]
		if isCut && v.ProducerEpoch() >= epoch || selected.transactions.Partitions[partition].leavesOut(v) {
			leftOut[partition] = AddLeftOut(leftOut[partition], LeftOut{v.ProducerID(), int64(v.BaseOffset()), int64(v.Count())})
		}
	})
	for i, p := range early.Partitions {
		if p.Start == p.End {
			continue
		}
		// A record that is left out may have replaced the only saved value of its key.
		if p.Compacted > p.Start && selected.Doubt == nil && !slices.Equal(leftOut[i], selected.Partitions[i].LeftOut) {
			selected.setDoubt(nil, []int{i})
		}
		for _, t := range append([]*Topic{selected.Topic}, selected.Parts...) {
			t.Partitions[i].LeftOut = leftOut[i]
		}
	}
	return err
}

// eachTransactional makes one call of f at a time. It skips damaged objects, which the restore reports if it needs them.
func (s *Store) eachTransactional(ctx context.Context, t *Topic, f func(partition int32, v batch.View)) error {
	var mu sync.Mutex
	return s.Read(ctx, t, Visitor{
		Batch: func(partition int32, v batch.View) error {
			if v.IsTransactional() {
				mu.Lock()
				defer mu.Unlock()
				f(partition, v)
			}
			return nil
		},
		Damage: func(int32, int64, int64, error) error { return nil },
	})
}
