package consume

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"

	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// maxLatestKeys keeps the memory of --latest below about 1 GB.
const maxLatestKeys = 10_000_000

// latestKey is a key of one partition, because brokers compact each partition by itself. With 128 bits, two keys never collide.
type latestKey [2]uint64

// latestOffsets is the state of --latest. A first pass finds the offsets, and a second one prints them, so no value is stored.
type latestOffsets struct {
	seeds   [2]maphash.Seed
	offsets map[latestKey]int64 // without the keys whose last record is a tombstone
	keyless int
}

func (l *latestOffsets) keyOf(r *record.Record) latestKey {
	place := maphash.Comparable(l.seeds[0], partition{r.Topic, r.Partition})
	return latestKey{maphash.Bytes(l.seeds[0], r.Key), maphash.Bytes(l.seeds[1], r.Key) ^ place}
}

// remember is the selection of the first pass.
func (l *latestOffsets) remember(_ context.Context, r *record.Record) (bool, error) {
	switch {
	case r.Key == nil:
		l.keyless++
	case r.Value == nil:
		delete(l.offsets, l.keyOf(r))
	default:
		l.offsets[l.keyOf(r)] = int64(r.Offset)
	}
	if len(l.offsets) > maxLatestKeys {
		return false, fmt.Errorf("--latest holds at most %d million keys; read fewer partitions at a time with --partition", maxLatestKeys/1_000_000)
	}
	return false, nil
}

// isLatest is the first selection of the second pass.
func (l *latestOffsets) isLatest(_ context.Context, r *record.Record) (bool, error) {
	if r.Key == nil || r.Value == nil {
		return false, nil
	}
	key := l.keyOf(r)
	offset, isKnown := l.offsets[key]
	if !isKnown || offset != int64(r.Offset) {
		return false, nil
	}
	delete(l.offsets, key)
	return true, nil
}

// printLatest reads the same offsets twice.
func (r *reader) printLatest(ctx context.Context) error {
	l := &latestOffsets{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, offsets: map[latestKey]int64{}}
	first := *r
	first.print, first.ranges = &printer{out: NewOutput(io.Discard), selections: []selection{l.remember}}, map[partition]offsetRange{}
	if r.key != nil {
		first.print.selections = []selection{r.hasKey, l.remember}
	}
	if err := first.run(ctx); err != nil {
		return errors.Join(err, errors.New("nothing was printed, because --latest needs all records"))
	}
	if l.keyless > 0 {
		command.Notice("--latest leaves out %s without a key", human.Count(l.keyless, "record", "records"))
	}
	r.ranges, r.repeatsRanges, r.total = first.ranges, true, first.total
	r.print.selections = append([]selection{l.isLatest}, r.print.selections...)
	if err := r.run(ctx); err != nil || r.print.isFull() || len(l.offsets) == 0 {
		return err
	}
	return fmt.Errorf("%s missing, because the brokers have compacted or deleted records meanwhile; repeat the command",
		human.Count(len(l.offsets), "key is", "keys are"))
}
