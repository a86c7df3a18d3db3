package consume

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin/record"
)

const (
	fetchBytes     = 16 << 20
	partitionBytes = 1 << 20
	// backlogBytes is what a few partitions of a large backlog share, which saves round trips.
	backlogBytes   = 4 << 20
	linkAfterBytes = partitionBytes / 2
	fetchWait      = 500 * time.Millisecond
)

// request asks one broker for the offsets or for the records of partitions.
type request struct {
	logread.Reader
	cursors []cursor // either all are listed, or none
	// keepsAborted is set with --committed=false. Only a fetch of committed records shows which are aborted.
	keepsAborted   bool
	stop           position // of --until
	partitionBytes int32
	// endIsOptional lets a partition be read from its start although its leader does not know the end.
	endIsOptional bool
}

type result struct {
	partition
	epoch   int32 // of the leader that was asked
	err     error
	offsets logOffsets
	records record.Fetched
	bytes   int64 // that were fetched
	isHeld  bool  // the records from next on follow the start of an open transaction
	next    int64 // the offset after the fetched batches, which may be empty, aborted or markers
}

// logOffsets are the offsets of a log. atTime and atStopTime are -1 if no record is as late as the time of --from, or --until.
// highWatermark is listed only for committed records. It is after `end` only if an open transaction begins there.
// epochEnd is where the cursor's nextEpoch ends, or -1 if that is the present epoch or is not known.
type logOffsets struct{ start, end, atTime, atStopTime, highWatermark, epochEnd int64 }

// isTruncatedBefore reports whether the log has lost the record before an offset of the cursor's nextEpoch.
func (l logOffsets) isTruncatedBefore(offset int64) bool {
	return l.epochEnd >= 0 && l.epochEnd < offset
}

// send also returns the pause that a quota demands.
func (q request) send(ctx context.Context) (results []result, throttle time.Duration) {
	var positions []logread.Position
	for _, c := range q.cursors {
		results = append(results, result{partition: c.partition, epoch: c.epoch, next: c.next})
		positions = append(positions, logread.Position{Topic: c.topic, TopicID: c.topicID, Partition: c.id, LeaderEpoch: c.epoch, Offset: c.next, MaxBytes: q.partitionBytes})
	}
	if q.cursors[0].listed {
		throttle = q.fetch(ctx, positions, results)
	} else {
		q.list(ctx, positions, results)
		q.findEpochEnds(ctx, positions, results)
	}
	return results, throttle
}

func (q request) list(ctx context.Context, positions []logread.Position, results []result) {
	timestamps := []int64{logread.Start, logread.End}
	if i := slices.IndexFunc(q.cursors, func(c cursor) bool { return c.from.kind == atTime }); i >= 0 {
		timestamps = append(timestamps, q.cursors[i].from.n) // --from has one time for all partitions
	}
	fromIndex := len(timestamps) - 1
	if q.stop.kind == atTime {
		timestamps = append(timestamps, q.stop.n)
	}
	var watermarks []logread.Listed
	if q.Committed { // before the ends, so that a record that arrives in between does not look held back
		watermarks = logread.Reader{Send: q.Send}.List(ctx, positions, logread.End)
	}
	for i, l := range q.List(ctx, positions, timestamps...) {
		results[i].offsets = logOffsets{start: l.Offsets[0], end: l.Offsets[1], atTime: l.Offsets[fromIndex], atStopTime: l.Offsets[len(timestamps)-1]}
		results[i].err = l.Err
		lacksOnlyEnd := l.Offsets[0] >= 0 && errors.Is(l.Err, kerr.NotLeaderForPartition)
		if c := q.cursors[i]; lacksOnlyEnd && q.endIsOptional && c.from.kind == atStart && !c.started {
			results[i].offsets.end, results[i].err = unknownEnd, nil
		}
		if q.Committed && results[i].offsets.end != unknownEnd {
			results[i].offsets.highWatermark, results[i].err = watermarks[i].Offsets[0], cmp.Or(results[i].err, watermarks[i].Err)
		}
	}
}

func (q request) findEpochEnds(ctx context.Context, positions []logread.Position, results []result) {
	for i, c := range q.cursors {
		if c.hasNewLeader() && results[i].err == nil {
			positions[i].LastEpoch = &c.nextEpoch
		}
	}
	for i, end := range q.EpochEnds(ctx, positions) {
		results[i].offsets.epochEnd, results[i].err = end.Offset, cmp.Or(results[i].err, end.Err)
	}
}

func (q request) fetch(ctx context.Context, positions []logread.Position, results []result) time.Duration {
	answers, throttle := q.Fetch(ctx, positions...)
	moved := throttle > 0
	for i, a := range answers {
		if res := &results[i]; a.Err != logread.ErrThrottled {
			res.records, res.err = record.Take(&a, q.Committed, q.keepsAborted)
			res.next, res.bytes = res.records.To, int64(len(a.RecordBatches))
			res.isHeld = res.err == nil && 0 <= a.LastStableOffset && a.LastStableOffset <= res.next && res.next < a.HighWatermark
			needsOtherFetch := res.isHeld && q.Committed && q.keepsAborted
			moved = moved || res.next > a.From.Offset || needsOtherFetch
		}
	}
	for i, c := range q.cursors { // if another partition has moved, it may have filled the response
		if !moved && c.end != noEnd && results[i].err == nil {
			results[i].err = logread.ErrNoRecords
		}
	}
	return throttle
}
