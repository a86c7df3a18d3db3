package consume

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

const (
	fetchBytes     = 16 << 20
	partitionBytes = 1 << 20
	fetchWait      = 500 * time.Millisecond
)

// request asks one broker for the offsets or for the records of partitions.
type request struct {
	logread.Reader
	cursors []cursor // either all are listed, or none
	stop    position // of --until
	// endIsOptional lets a partition be read from its start although its leader does not know the end.
	endIsOptional bool
}

type result struct {
	partition
	epoch   int32 // of the leader that was asked
	err     error
	offsets logOffsets
	records []*kgo.Record
	next    int64 // the offset after the fetched batches, which may be empty, aborted or markers
}

// logOffsets are the offsets of a log. atTime and atStopTime are -1 if no record is as late as the time of --from, or --until.
// highWatermark is listed only if --from is an offset and an open transaction may begin before it, at `end`.
// epochEnd is where the cursor's nextEpoch ends, or -1 if that is the present epoch or is not known.
type logOffsets struct{ start, end, atTime, atStopTime, highWatermark, epochEnd int64 }

// isTruncatedBefore reports whether the log has lost the record before an offset of the cursor's nextEpoch.
func (l logOffsets) isTruncatedBefore(offset int64) bool {
	return l.epochEnd >= 0 && l.epochEnd < offset
}

func (q request) send(ctx context.Context) (results []result) {
	var positions []logread.Position
	for _, c := range q.cursors {
		results = append(results, result{partition: c.partition, epoch: c.epoch, next: c.next})
		positions = append(positions, logread.Position{Topic: c.topic, TopicID: c.topicID, Partition: c.id, LeaderEpoch: c.epoch, Offset: c.next, MaxBytes: partitionBytes})
	}
	if q.cursors[0].listed {
		q.fetch(ctx, positions, results)
	} else {
		q.list(ctx, positions, results)
		q.findEpochEnds(ctx, positions, results)
	}
	return results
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
	for i, l := range q.List(ctx, positions, timestamps...) {
		results[i].offsets = logOffsets{start: l.Offsets[0], end: l.Offsets[1], atTime: l.Offsets[fromIndex], atStopTime: l.Offsets[len(timestamps)-1]}
		results[i].err = l.Err
		lacksOnlyEnd := l.Offsets[0] >= 0 && errors.Is(l.Err, kerr.NotLeaderForPartition)
		if c := q.cursors[i]; lacksOnlyEnd && q.endIsOptional && c.from.kind == atStart && !c.started {
			results[i].offsets.end, results[i].err = unknownEnd, nil
		}
	}
	if q.Committed && slices.ContainsFunc(q.cursors, func(c cursor) bool { return c.from.kind == atOffset }) {
		q.Committed = false
		for i, l := range q.List(ctx, positions, logread.End) {
			results[i].offsets.highWatermark, results[i].err = l.Offsets[0], cmp.Or(results[i].err, l.Err)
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

func (q request) fetch(ctx context.Context, positions []logread.Position, results []result) {
	answers, throttle := q.Fetch(ctx, positions...)
	moved := throttle > 0
	for i, a := range answers {
		if res := &results[i]; a.Err != logread.ErrThrottled {
			res.records, res.next, res.err = admin.Records(&a)
			moved = moved || res.next > a.From.Offset
		}
	}
	for i, c := range q.cursors { // if another partition has moved, it may have filled the response
		if !moved && c.end != noEnd && results[i].err == nil {
			results[i].err = logread.ErrNoRecords
		}
	}
}
