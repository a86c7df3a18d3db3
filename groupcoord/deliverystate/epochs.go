package deliverystate

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

// After an unclean election or a lost tail, new records get offsets that a state describes. A state therefore stores
// the leader epochs of the log to which its offsets refer. A leader loads the state with the epochs of its own log, and
// the coordinator truncates the state where the two logs diverge, as a follower truncates its log (KIP-101, KIP-279).
//
// One record truncates the state, replaces its epochs and fences the former leader. So neither a crash nor a late write
// can come between these steps.

const (
	// maxStoredEpochs limits the epochs of a state. If a log lacks them all, the state is truncated where the oldest began.
	maxStoredEpochs = 8
	// maxSentEpochs limits the epochs in a request. An older epoch seems to end where these begin, which is never too early.
	maxSentEpochs = 1024
	// noDivergence is after all offsets.
	noDivergence = ids.Offset(math.MaxInt64)
)

// Epoch is a leader epoch with the offset at which it begins.
type Epoch struct {
	Leader ids.LeaderEpoch `json:"e"`
	Start  ids.Offset      `json:"s"`
}

// Epochs is the end of a log's leader-epoch history, in order. The last epoch has no end. A value is never changed.
type Epochs []Epoch

// onlyEpoch returns the history of which only the latest epoch is known, without its start.
func onlyEpoch(leader ids.LeaderEpoch) Epochs {
	if leader < 0 {
		return nil
	}
	return Epochs{{leader, noDivergence}}
}

// Latest returns the last epoch, which is ids.NoEpoch for an empty history.
func (h Epochs) Latest() Epoch {
	if len(h) == 0 {
		return Epoch{ids.NoEpoch, ids.NoOffset}
	}
	return h[len(h)-1]
}

func (h Epochs) last(n int) Epochs { return h[max(0, len(h)-n):] }

// Divergence returns the first offset at which the log with the history `later` may differ from the log with h. It is
// after all offsets if h is empty, or if `later` has no newer epoch.
func (h Epochs) Divergence(later Epochs) ids.Offset {
	at := noDivergence
	for _, e := range slices.Backward(h) {
		next := sort.Search(len(later), func(i int) bool { return later[i].Leader > e.Leader })
		if next == len(later) {
			break
		}
		at = min(at, later[next].Start)
		if next == 0 || later[next-1].Leader == e.Leader { // the epoch is before the log's start, or in the log
			break
		}
		at = min(at, e.Start)
	}
	return at
}

// End returns the offset after the last record that the state describes.
func (s *State) End() ids.Offset {
	end := max(s.StartOffset, s.Checkpoint.Limit())
	if n := len(s.Batches); n > 0 {
		end = max(end, s.Batches[n-1].Last+1)
	}
	return end
}

// truncate removes all that the state says about the offsets from `end` on. It reports whether the state has changed,
// and keeps the memory of the batches unchanged.
func (s *State) truncate(end ids.Offset) bool {
	removed := s.End() - end
	if removed <= 0 {
		return false
	}
	var kept []Batch
	var finished ids.Offset
	for _, b := range s.Batches {
		b.Last = min(b.Last, end-1)
		kept = appendBatch(kept, b)
		if b.DeliveryState == Acknowledged || b.DeliveryState == Archived {
			finished += max(0, b.Last+1-b.First)
		}
	}
	finished = max(finished, ids.Offset(s.DeliveryCompleteCount)-removed) // a checkpoint implies further finished records
	s.StartOffset, s.Batches = min(s.StartOffset, end), kept
	s.DeliveryCompleteCount = int32(min(finished, end-s.StartOffset, math.MaxInt32))
	s.Checkpoint = s.Checkpoint.truncate(end)
	s.Failures.Truncate(end)
	return true
}

// EpochsTag carries epochs in requests and responses.
var EpochsTag = extensions.Bind(extensions.EpochsTag, func(h Epochs) []byte { return h.last(maxSentEpochs).encode() }, decodeEpochs)

var errEpochs = errors.New("the leader epochs of a share state are incomplete, negative or out of order")

// encode returns the value for a tagged field. For each epoch it has:
//
//	int32 Leader | int64 Start
func (h Epochs) encode() (out []byte) {
	for _, e := range h {
		out = wire.AppendInt64(wire.AppendInt32(out, int32(e.Leader)), int64(e.Start))
	}
	return out
}

func decodeEpochs(value []byte) (Epochs, error) {
	const epochSize = 4 + 8
	if len(value)%epochSize != 0 {
		return nil, errEpochs
	}
	var h Epochs
	r := wire.NewReader(value)
	for range len(value) / epochSize {
		e := Epoch{ids.LeaderEpoch(r.Int32()), ids.Offset(r.Int64())}
		if e.Leader <= h.Latest().Leader || e.Start <= h.Latest().Start {
			return nil, errEpochs
		}
		h = append(h, e)
	}
	return h, nil
}
