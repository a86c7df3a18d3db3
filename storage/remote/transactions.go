package remote

import (
	"context"
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A consumer takes a transaction for committed unless it is told otherwise. So if a segment has lost its producer snapshot or its
// transaction index, they are rebuilt from the batches.

// IsDamage reports whether an error means that an object is missing or invalid, and not that the store fails or a key is wrong.
func IsDamage(err error) bool {
	if _, is := errors.AsType[wrongKey](err); is {
		return false
	}
	return errors.Is(err, partlog.ErrCorrupt) || errors.Is(err, objects.ErrNotFound) || errors.Is(err, objects.ErrShort)
}

// OpenTransactions returns the transactions that are open at the end of the pieces, as entries of a producer snapshot. They have
// no epochs and no sequences, so they refuse no producer that gets their id later.
//
// If batches are needed and unreadable, the error satisfies IsDamage. The result then treats them as if they did not exist.
func (s *Storage) OpenTransactions(ctx context.Context, pieces []catalog.Piece) (open []producers.Info, _ error) {
	state, err := s.producersAfter(ctx, pieces)
	if state == nil {
		return nil, err
	}
	for _, p := range state.All() {
		if p.TxnFirst != ids.NoOffset {
			open = append(open, producers.Info{ProducerID: p.ProducerID, LastSequence: -1, LastOffset: ids.NoOffset,
				Timestamp: p.Timestamp, CoordinatorEpoch: -1, TxnFirst: p.TxnFirst})
		}
	}
	return open, err
}

// producersAfter applies the batches after the last readable snapshot. With damage it returns both a state and an error.
func (s *Storage) producersAfter(ctx context.Context, pieces []catalog.Piece) (state *producers.State, damage error) {
	state, from := &producers.State{}, 0
	for i, p := range slices.Backward(pieces) {
		if p.To != p.Last+1 {
			continue
		}
		loaded, err := s.snapshotOf(ctx, p.Segment)
		if err == nil {
			state, from = loaded, i+1
			break
		}
		if !IsDamage(err) {
			return nil, err
		}
	}
	for _, p := range pieces[from:] {
		if _, err := s.replay(ctx, state, p); err != nil && !IsDamage(err) {
			return nil, err
		} else if err != nil {
			damage = err
		}
	}
	return state, damage
}

func (s *Storage) snapshotOf(ctx context.Context, seg *catalog.Segment) (state *producers.State, err error) {
	err = s.retryDamaged(seg, func() error {
		snapshot, err := loadIndex[[]byte](ctx, s, seg, producerSnapshot)
		if err != nil {
			return err
		}
		if state, err = producers.Parse(snapshot, seg.Last+1); err != nil {
			return corrupt(s.layout.folder(seg.Partition)+segmentName(seg), "%v", err)
		}
		return nil
	})
	return state, err
}

// replay applies the batches of a piece to a state, and returns the transactions that they abort.
func (s *Storage) replay(ctx context.Context, state *producers.State, p catalog.Piece) (aborted []segment.AbortedTxn, err error) {
	err = s.EachBatch(ctx, p, func(v batch.View) (bool, error) {
		if b, ok := partlog.ProducerBatch(v); ok {
			if t, ended := state.Apply(&b); ended && t.Aborted {
				aborted = append(aborted, segment.AbortedTxn{ProducerID: t.ProducerID, First: t.First, Last: t.Last, LastStable: t.LastStable})
			}
			state.AdvanceHighWatermark(b.Last + 1)
		}
		return true, nil
	})
	return aborted, err
}

// hidesLostAborts reports whether a lost transaction index looks like an empty one, as in the layout of LocalTieredStorage.
func (s *Storage) hidesLostAborts() bool {
	_, is := s.layout.(*apacheLayout)
	return is
}

// abortedIn returns the transactions that the last of the pieces aborts.
func (s *Storage) abortedIn(ctx context.Context, pieces []catalog.Piece) (txns []segment.AbortedTxn, err error) {
	before, p := pieces[:len(pieces)-1], pieces[len(pieces)-1]
	if p.NoAborts {
		return nil, nil
	}
	err = s.retryDamaged(p.Segment, func() (err error) {
		txns, err = loadIndex[[]segment.AbortedTxn](ctx, s, p.Segment, txnIndex)
		return err
	})
	if !IsDamage(err) && (err != nil || len(txns) > 0 || !s.hidesLostAborts()) {
		return txns, err
	}
	state, err := s.producersAfter(ctx, before)
	if err != nil {
		return nil, err
	}
	return s.replay(ctx, state, p)
}
