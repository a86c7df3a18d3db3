// Package transfer reads the committed batches of a cluster, and writes them to another topic at the same offsets. It also
// copies what belongs to them: settings, the offsets of groups, users, quotas and ACLs.
//
//	reader       fetches many partitions with one request, and notices a log that has changed
//	leaders      finds their leaders, and repeats requests
//	connections  has the links of one reader; link is the connection to one broker
//	writer       sends batches to a topic that refuses producers
//	offsets      reads the offsets of groups and queues
//	destination  checks the cluster that gets the copy
//	settings     reads the settings of topics; translate fits them to the destination, and group_settings has those of groups
//	access       makes a destination follow the users, quotas and acls of a source
//	unavailable  recognizes what an old or hosted cluster never shows
//	waits        bounds the time for all that
package transfer

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

const (
	partitionBytes, responseBytes = 1 << 20, 2 << 20
	// fetchWait is for tiered storage and transactions.
	fetchWait = 500 * time.Millisecond
	// noticeAfter is the time after which Reader.Waiting is called.
	noticeAfter = 3 * time.Second
)

// ErrDiverged means that a log cannot continue its copy.
var ErrDiverged = errors.New("the log no longer has the records that were copied last, as after an unclean election")

var errOpenTransaction = errors.New("a transaction is still open; 'gregor txn list' shows it")

// Cursor is the place up to which a partition has been read.
type Cursor struct {
	Leaders   *admin.Leaders
	Partition int32
	Next, End int64 // the offsets in [Next, End) remain
	// LastEpoch and LastCRC are those of the batch before Next. They are -1 and 0 if none has been read.
	LastEpoch int32
	LastCRC   uint32
	// Compare asks for a comparison of that batch with the log. Leader epochs alone do not show a change, because a cluster
	// that has gone back to a copy of its disks uses them again.
	Compare bool
	// Err ends the reading of the partition.
	Err error

	failingSince, deadline time.Time
	unknownSince           time.Time // the topic's id
	noticed                bool
	// epochByName is the leader epoch of the last answer, if the leader has checked neither the topic's id nor LastEpoch.
	epochByName *int32
	// lackedRoom means that the last answer had the batch to compare, and no room for the next one.
	lackedRoom bool
}

// mayHaveChanged reports whether a leader may have another log than at the last fetch, and would not report that.
func (c *Cursor) mayHaveChanged(leaderEpoch int32) bool {
	return c.epochByName != nil && *c.epochByName != leaderEpoch && c.HasLast()
}

// HasLast reports whether the batch before Next is known. A batch of an old format has a checksum, but no epoch.
func (c *Cursor) HasLast() bool { return c.LastEpoch >= 0 || c.LastCRC != 0 }

// Fetched has the next batches of a partition, which are valid during one call.
type Fetched struct {
	Batches []logread.Batch
	Bytes   int
	// Compacted is the offset after the last of them that has lost records to the cleaner, or follows a gap. It is 0 if none has.
	Compacted int64
	// LastStable is the offset up to which the partition can be read now.
	LastStable int64
}

// Reader reads committed batches. Only one goroutine may use it.
type Reader struct {
	// Waiting, if set, is called once for a partition that waits for the end of a transaction.
	Waiting func(c *Cursor, transactionStart int64)

	connections
	waits   *Waits
	batches []logread.Batch
}

// NewReader returns a reader with connections of its own.
func NewReader(cl *kgo.Client, dialer *conn.Dialer, waits *Waits) *Reader {
	return &Reader{connections: connections{cl, dialer, map[int32]*Link{}}, waits: waits}
}

// Close closes the connections.
func (r *Reader) Close() { r.close() }

// Read reads each partition up to its end, or until it has an error. `each` may move the cursor's end. The cursor moves
// past the batches if it returns nil.
func (r *Reader) Read(ctx context.Context, cursors []*Cursor, each func(*Cursor, Fetched) error) {
	isDone := func(c *Cursor) bool { return c.Next >= c.End && !c.Compare }
	askLeaders(ctx, cursors, r.waits, isDone, func(leader int32, cursors []*Cursor, positions []logread.Position) []error {
		for i, c := range cursors {
			positions[i].Offset, positions[i].MaxBytes, positions[i].LastEpoch = c.Next, partitionBytes, new(c.LastEpoch)
			c.Compare = c.Compare || c.mayHaveChanged(positions[i].LeaderEpoch)
			if c.Compare {
				positions[i].Offset--
			}
			if c.Compare && c.epochByName != nil { // room for a large batch after the compared one
				positions[i].MaxBytes = responseBytes
			}
		}
		send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return r.send(ctx, leader, req) }
		answers, pause := logread.Reader{Send: send, Committed: true, MaxBytes: responseBytes, Wait: fetchWait}.Fetch(ctx, positions...)
		errs, served := make([]error, len(cursors)), false
		for i, c := range cursors {
			errs[i] = r.take(c, &answers[i], each)
			served = served || errs[i] == nil
		}
		for i, err := range errs {
			if served && errors.Is(err, logread.ErrNoRecords) { // the others may have filled the response
				errs[i] = nil
			}
		}
		sleep.For(ctx, pause) // of a quota
		return errs
	})
}

// take returns nil if the answer has moved the cursor, or has begun or ended a comparison.
//
// A topic may be deleted and created again between two fetches by name, without an error or a new leader epoch. So such
// an answer counts only if it begins with the last batch, or if the previous one had room for nothing but that batch.
func (r *Reader) take(c *Cursor, a *logread.Answer, each func(*Cursor, Fetched) error) error {
	if a.Err == nil && a.DivergingEpoch.EndOffset >= 0 {
		return logread.Permanent(ErrDiverged)
	}
	if a.ByName {
		c.epochByName = new(a.From.LeaderEpoch)
		// The name may soon be that of a new topic, which begins with the same leader epoch.
		c.Compare = c.Compare || errors.Is(a.Err, kerr.UnknownTopicOrPartition) && c.HasLast()
	}
	f, next, compares := Fetched{Batches: r.batches[:0], LastStable: a.LastStableOffset}, c.Next, c.Compare
	isSameLog := !a.ByName || !c.HasLast() || c.Compare || c.lackedRoom
	c.lackedRoom = false
	for b, err := range a.Batches(0) {
		switch {
		case err != nil:
			return err
		case c.Compare && !c.endsWith(b.View):
			return logread.Permanent(ErrDiverged)
		}
		c.Compare = false
		if int64(b.NextOffset()) <= next {
			continue
		}
		if next >= c.End {
			break
		}
		if int64(b.BaseOffset()) < next && c.HasLast() { // otherwise the log starts inside a batch
			return logread.Permanent(ErrDiverged)
		}
		if isCompacted(b.View, next) {
			f.Compacted = int64(b.NextOffset())
		}
		f.Batches, f.Bytes, next = append(f.Batches, b), f.Bytes+b.Len(), int64(b.NextOffset())
	}
	r.batches = f.Batches
	if len(f.Batches) == 0 && compares == c.Compare {
		return r.whyNothing(c, a)
	}
	if len(f.Batches) == 0 {
		c.lackedRoom = a.LastStableOffset > c.Next
		return nil
	}
	if !isSameLog {
		c.Compare = true
		return nil
	}
	if err := each(c, f); err != nil {
		return logread.Permanent(err)
	}
	last := f.Batches[len(f.Batches)-1]
	c.Next, c.LastEpoch, c.LastCRC = next, int32(last.LeaderEpoch()), last.CRC()
	c.Compare = a.ByName && c.Next < c.End && c.HasLast()
	return nil
}

// endsWith reports whether the first batch at or after the offset before Next can be the one that was read.
func (c *Cursor) endsWith(v batch.View) bool {
	isRewritten := isCompacted(v, c.Next-1) || v.HasDeleteHorizon()
	return isRewritten || v.CRC() == c.LastCRC && int64(v.NextOffset()) == c.Next
}

// isCompacted reports whether records from an offset to the end of a batch were removed.
func isCompacted(v batch.View, from int64) bool {
	return int64(v.BaseOffset()) > from || v.Count() <= v.LastOffsetDelta()
}

func (r *Reader) whyNothing(c *Cursor, a *logread.Answer) error {
	if a.LastStableOffset > a.From.Offset || a.HighWatermark <= a.From.Offset {
		return logread.ErrNoRecords
	}
	waitsLong := !c.failingSince.IsZero() && time.Since(c.failingSince) > noticeAfter
	if waitsLong && !c.noticed && r.Waiting != nil {
		c.noticed = true
		r.Waiting(c, a.LastStableOffset)
	}
	return errOpenTransaction
}
