package deliverystate

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Combine merges the batches in `added` into `list`. The batches in `list` must be ordered by offset
// and must not overlap. Batches in `added` without a valid range of offsets are ignored. Where batches
// overlap, the higher delivery count wins. If the counts are equal, the higher delivery state wins, as
// in Kafka. Afterwards, Combine removes all offsets before `start`. If `start` is -1, it removes
// nothing. The result reuses the memory of `list`.
func Combine(list, added []Batch, start ids.Offset) []Batch {
	for _, b := range added {
		if b.isRange() {
			list = insert(list, b)
		}
	}
	return removeBefore(list, start)
}

func (b Batch) isRange() bool { return 0 <= b.First && b.First <= b.Last && b.Last < math.MaxInt64 }

// insert merges the batch b with those batches in the list that overlap b or are adjacent to it.
func insert(list []Batch, b Batch) []Batch {
	from, _ := slices.BinarySearchFunc(list, b.First-1, func(x Batch, before ids.Offset) int { return cmp.Compare(x.Last, before) })
	to := from
	for to < len(list) && list[to].First-1 <= b.Last {
		to++
	}
	var buf [8]Batch
	return slices.Replace(list, from, to, merge(buf[:0], list[from:to], b)...)
}

// merge appends the union of the list and the batch b to the slice `out`.
func merge(out, list []Batch, b Batch) []Batch {
	for _, x := range list {
		if x.First < b.First {
			out = appendBatch(out, x.cut(x.First, min(x.Last, b.First-1)))
		}
		if b.First < x.First {
			out = appendBatch(out, b.cut(b.First, min(b.Last, x.First-1)))
		}
		first, last := max(x.First, b.First), min(x.Last, b.Last)
		if first <= last {
			winner := b
			if x.outranks(b) {
				winner = x
			}
			out = appendBatch(out, winner.cut(first, last))
		}
		if x.Last > b.Last {
			out = appendBatch(out, x.cut(max(x.First, b.Last+1), x.Last))
		}
		b.First = max(b.First, x.Last+1)
	}
	return appendBatch(out, b)
}

func (b Batch) cut(first, last ids.Offset) Batch {
	b.First, b.Last = first, last
	return b
}

func (b Batch) outranks(other Batch) bool {
	return cmp.Or(cmp.Compare(b.DeliveryCount, other.DeliveryCount), cmp.Compare(b.DeliveryState, other.DeliveryState)) > 0
}

// appendBatch appends b, unless b is empty. If b directly follows the last batch and has the same
// delivery state and count, appendBatch extends the last batch instead.
func appendBatch(out []Batch, b Batch) []Batch {
	if b.First > b.Last {
		return out
	}
	if n := len(out); n > 0 {
		if last := &out[n-1]; last.Last+1 == b.First && last.DeliveryState == b.DeliveryState && last.DeliveryCount == b.DeliveryCount {
			last.Last = b.Last
			return out
		}
	}
	return append(out, b)
}

// removeBefore removes all offsets before `start` from the list.
func removeBefore(list []Batch, start ids.Offset) []Batch {
	n := 0
	for n < len(list) && list[n].Last < start {
		n++
	}
	list = slices.Delete(list, 0, n)
	if len(list) > 0 {
		list[0].First = max(list[0].First, start)
	}
	return list
}
