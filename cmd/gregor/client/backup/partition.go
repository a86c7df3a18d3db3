package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// copyAgain is a reason why the copied segments cannot be continued. Earlier runs keep them.
type copyAgain string

func (c copyAgain) Error() string { return string(c) }

const (
	errDiverged   copyAgain = "the log no longer has the records that were copied last, as after an unclean election"
	errTombstones copyAgain = "compaction may have removed tombstones since the last run"
	errOvertaken  copyAgain = "records were deleted before they could be copied"
	// maxAttempts ends the copy of a log whose start moves faster than the copy.
	maxAttempts = 10
)

var errOpenTransaction = errors.New("a transaction is still open; 'gregor txn list' shows it")

// partitionCopy copies one partition up to the high watermark that it had after the groups' offsets were read.
type partitionCopy struct {
	*job
	topic      *Topic
	key        catalog.Partition
	leaders    *admin.Leaders
	start, end int64      // of the log
	stored     *Partition // in the run; it has only what is uploaded
	committed  []*Offset  // in the run

	at        Partition // has what is read, but no segments
	inherited bool      // an earlier run has copied some of it
	buffer    []byte    // nil, or from job.free
	segment   Segment   // of the buffer
	upload    sync.WaitGroup
}

func (p *partitionCopy) edit(f func(*Partition)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(p.stored)
}

func (p *partitionCopy) fail(err error) {
	if err == nil {
		return
	}
	p.edit(func(s *Partition) {
		if s.Lacks = err.Error(); errors.Is(err, admin.ErrDeleted) {
			p.results[p.key.Topic].Result = deleted
		}
	})
	p.waits.Ended(err)
}

func (p *partitionCopy) copy(ctx context.Context, via *connections) error {
	err := p.resume(ctx)
	for attempt := 1; ; attempt++ {
		for err == nil && p.at.End < p.end {
			err = p.fetch(ctx, via)
		}
		p.flush(ctx)
		if p.upload.Wait(); err == nil && ctx.Err() == nil {
			p.edit(func(s *Partition) { s.Since = p.run.Time })
			return p.rewindDiverged(ctx)
		}
		why, again := errors.AsType[copyAgain](err)
		if !again && !errors.Is(err, kerr.OffsetOutOfRange) || attempt == maxAttempts {
			return err
		}
		if p.start, p.end, err = p.leaders.Range(ctx, p.key.Partition, p.waitLimit()); err != nil {
			return err
		}
		if p.start > p.at.End {
			why = errOvertaken
		} else if !again && p.start == p.at.End { // only the batch that resume compares was deleted
			p.begin()
			continue
		}
		p.notice("%v is copied from its start at offset %d: %v.", p.key.TopicPartition, p.start, cmp.Or(why, errDiverged))
		p.begin()
	}
}

// rewindDiverged moves back the offsets of groups that have read records which the log has dropped since (KIP-320). Their
// consumers cannot do that after a restore, because the topic has new leader epochs.
func (p *partitionCopy) rewindDiverged(ctx context.Context) (err error) {
	ends := map[int32]int64{}
	for _, o := range p.committed {
		if o.Queue || o.epoch < 0 || o.epoch >= p.at.LastEpoch {
			continue
		}
		if _, known := ends[o.epoch]; !known {
			if ends[o.epoch], err = p.leaders.EndOfEpoch(ctx, p.key.Partition, p.waitLimit(), o.epoch); err != nil {
				return err
			}
		}
		if end := ends[o.epoch]; end >= 0 {
			o.Offset = min(o.Offset, end)
		}
	}
	return nil
}

// begin starts a copy without earlier segments.
func (p *partitionCopy) begin() {
	p.at, p.inherited = Partition{Start: p.start, End: p.start, LastEpoch: -1, Since: p.run.Time}, false
	p.edit(func(s *Partition) { *s = p.at })
}

// resume continues after the segments of earlier runs, if they exist and belong to the present log.
func (p *partitionCopy) resume(ctx context.Context) error {
	p.at, p.inherited = *p.stored, true
	kept := slices.DeleteFunc(slices.Clone(p.at.Segments), func(s Segment) bool { return s.End <= p.start })
	switch {
	case !p.at.Since.IsZero() && p.at.End < p.start:
		return errOvertaken
	case !p.at.Since.IsZero() && p.start < p.at.Start:
		return errDiverged
	case len(kept) == 0:
		p.begin()
		return nil
	}
	if err := p.store.Check(ctx, p.key, kept, p.deep); remote.IsDamage(err) {
		return copyAgain("earlier runs are damaged: " + err.Error())
	} else if err != nil {
		p.abort(err)
		return err
	}
	p.at.Start, p.at.Segments = p.start, nil
	p.edit(func(s *Partition) { s.Start, s.Segments = p.start, kept })
	same, err := HasEndOf(ctx, p.leaders, p.key.Partition, p.waitLimit(), &p.at)
	if err == nil && !same {
		return errDiverged
	}
	return err
}

// isCompacted reports whether records from an offset to the end of a batch were removed.
func isCompacted(v batch.View, from int64) bool {
	return int64(v.BaseOffset()) > from || v.Count() <= v.LastOffsetDelta()
}

// fetch reads at least one batch.
func (p *partitionCopy) fetch(ctx context.Context, via *connections) error {
	from, asked, told := p.at.End, time.Now(), false
	return p.leaders.DoWithID(ctx, p.key.Partition, p.waitLimit(), func(leader int32, at logread.Position) error {
		send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return via.send(ctx, leader, req) }
		a := fetchOne(ctx, logread.Reader{Send: send, Committed: true, MaxBytes: fetchBytes}, at, from, p.at.LastEpoch)
		for b, err := range a.Batches(0) {
			if err != nil || p.at.End >= p.end {
				return err
			}
			if int64(b.BaseOffset()) < p.at.End && p.at.End > p.at.Start {
				return logread.Permanent(errDiverged)
			}
			if isCompacted(b.View, p.at.End) {
				// Half of the time leaves room for clocks that differ.
				if ms, _ := strconv.ParseInt(p.topic.Setting(prop.DeleteRetentionMs.Name()), 10, 64); p.inherited && time.Since(p.at.Since).Milliseconds() >= ms/2 {
					return logread.Permanent(errTombstones)
				}
				p.end = max(p.end, a.LastStableOffset) // the record that has replaced a removed one may be after the planned end
			}
			p.add(ctx, b)
		}
		switch {
		case p.at.End > from:
			return nil
		case a.LastStableOffset > from || a.HighWatermark <= from:
			return logread.ErrNoRecords
		case !told && time.Since(asked) > 3*time.Second:
			told = true
			p.notice("%v: waiting for the end of the transaction at offset %d.", p.key.TopicPartition, a.LastStableOffset)
		}
		return errOpenTransaction
	})
}

func (p *partitionCopy) add(ctx context.Context, b logread.Batch) {
	if len(p.buffer)+b.Len()+2*batch.HeaderSize > segmentBytes {
		p.flush(ctx)
	}
	if p.buffer == nil {
		from := min(p.at.End, int64(b.BaseOffset())) // a log can start inside a batch
		p.buffer, p.segment = slices.Grow((<-p.free)[:0], batch.HeaderSize), Segment{Start: from, End: from}
	}
	p.at.End, p.at.LastEpoch, p.at.LastCRC = int64(b.NextOffset()), int32(b.LeaderEpoch()), b.CRC()
	if b.Hidden || b.Count() == 0 {
		return
	}
	if len(p.buffer) > fetchBytes { // one allocation instead of many
		p.buffer = slices.Grow(p.buffer, segmentBytes-len(p.buffer))
	}
	p.buffer, p.segment.End = append(AppendEmpty(p.buffer, p.segment.End, int64(b.BaseOffset())), b.View...), p.at.End
	if ms := b.MaxTimestamp(); ms >= 0 {
		p.segment.OldestMs = max(min(cmp.Or(p.segment.OldestMs, ms), ms), 1)
	}
}

// flush starts the upload of the buffer, after the previous one has ended.
func (p *partitionCopy) flush(ctx context.Context) {
	if p.buffer == nil {
		return
	}
	buffer, s, at := AppendEmpty(p.buffer, p.segment.End, p.at.End), p.segment, p.at
	p.buffer, s.End, s.Bytes = nil, at.End, int64(len(buffer))
	rand.Read(s.ID[:])
	p.upload.Wait()
	p.upload.Go(func() {
		defer func() { p.free <- buffer }()
		if ctx.Err() != nil { // the previous upload may have failed
			return
		}
		if _, err := p.store.segments.Upload(ctx, s.in(p.key), remote.Files{Log: bytes.NewReader(buffer), Verified: true}, nil); err != nil {
			p.abort(fmt.Errorf("%s: %w", p.store, err))
			return
		}
		p.edit(func(stored *Partition) {
			at.Segments = append(stored.Segments, s)
			*stored = at
			p.results[p.key.Topic].Copied += s.Bytes
		})
	})
}
