package mirror

import (
	"bytes"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// maxTailBatches limits the search for a copy's last records, which takes one request for each batch.
const maxTailBatches = 64

// maxDecompressed is the limit of a broker for the records of one batch.
const maxDecompressed = 256 << 20

// tail is the end of a copy: its last batch with records, and the offsets without records that follow it. It is found
// backwards, and then compared forwards.
type tail struct {
	from, end int64
	last      batch.View // nil if the search has ended before it has found one
	batches   int
	// isProven means that the source has at least one of these records, and no other in their place.
	isProven bool
}

// isPlaceholder reports whether a batch stands for offsets that never had a committed record. The cleaner's empty batches
// keep their timestamps.
func isPlaceholder(b logread.Batch) bool {
	return b.Hidden || b.Count() == 0 && b.MaxTimestamp() == batch.NoTimestamp
}

// prepend takes the first batch of a fetch at from-1, and reports whether the search ends.
func (t *tail) prepend(b logread.Batch) (ends bool) {
	wasCleaned := int64(b.BaseOffset()) >= t.from || b.Count() == 0 && !isPlaceholder(b)
	if wasCleaned { // the source may still have records here
		return true
	}
	t.from = int64(b.BaseOffset())
	t.batches++
	if isPlaceholder(b) {
		return t.batches == maxTailBatches
	}
	t.last = slices.Clone(b.View)
	return true
}

// compare takes a batch of the source that ends after `from`.
func (t *tail) compare(b logread.Batch, isCompacted bool) error {
	meetsRecords := t.last != nil && b.BaseOffset() < t.last.NextOffset()
	switch {
	case int64(b.BaseOffset()) >= t.end:
		return nil
	case isPlaceholder(b) && meetsRecords && (b.Hidden || !isCompacted): // a copy also has placeholders where its source was compacted
		return errDiverged
	case b.Count() == 0 || b.Hidden:
		return nil
	case !meetsRecords || b.NextOffset() > t.last.NextOffset():
		return errDiverged
	case isSameBatch(t.last, b.View):
		t.isProven = true
		return nil
	}
	return t.compareRecords(b.View, isCompacted)
}

// isSameBatch ignores the producer and the leader epoch, which a copy does not keep.
func isSameBatch(a, b batch.View) bool {
	hasSameOffsets := a.BaseOffset() == b.BaseOffset() && a.NextOffset() == b.NextOffset()
	hasSameTimes := a.BaseTimestamp() == b.BaseTimestamp() && a.MaxTimestamp() == b.MaxTimestamp()
	return hasSameOffsets && hasSameTimes && a.Codec() == b.Codec() && bytes.Equal(a.Payload(), b.Payload())
}

// compareRecords is for a batch that one of the cleaners has rewritten, or that was upgraded from an old format.
func (t *tail) compareRecords(source batch.View, isCompacted bool) error {
	copies, err := t.last.Records(nil, maxDecompressed)
	if err != nil {
		return err
	}
	originals, err := source.Records(nil, maxDecompressed)
	if err != nil {
		return err
	}
	for _, r := range originals {
		if int64(r.Offset) < t.from {
			continue
		}
		i, found := slices.BinarySearchFunc(copies, r, func(a, b batch.Record) int { return int(a.Offset - b.Offset) })
		if !found && isCompacted {
			continue
		}
		if !found || !isSameRecord(copies[i], r) {
			return errDiverged
		}
		t.isProven = true
	}
	return nil
}

func isSameRecord(a, b batch.Record) bool {
	return a.Timestamp == b.Timestamp && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
