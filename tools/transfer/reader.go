// Package transfer reads the committed batches of a cluster, and writes them to another topic at the same offsets. It also
// copies what belongs to them: settings, the offsets of groups, users, quotas and ACLs.
//
//	reader       fetches many partitions with one request, and follows the decisions of package continuity
//	scan         reads whole logs record by record
//	leaders      finds their leaders, and repeats requests
//	connections  has the links of one reader; link is the connection to one broker
//	writer       sends batches to a topic that refuses producers
//	offsets      reads the offsets of groups and queues
//	destination  checks the cluster that gets the copy
//	settings     reads the settings of topics; translate fits them to the destination, and group_settings has those of groups
//	access       makes a destination follow the users, quotas and acls of a source
//	moved        leaves out those of the clients that have moved
//	unavailable  recognizes what an old or hosted cluster never shows
//	waits        bounds the time for all that
package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/byleader"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

const (
	partitionBytes, responseBytes = 1 << 20, 2 << 20
	// fetchWait is for tiered storage and transactions.
	fetchWait = 500 * time.Millisecond
	// noticeAfter is the time after which Reader.Waiting is called.
	noticeAfter = 3 * time.Second
)

var errOpenTransaction = errors.New("a transaction is still open; 'gregor txn list' shows it, and 'gregor txn abort' ends it")

// Cursor is a partition that a Reader reads.
type Cursor struct {
	continuity.Cursor
	Leaders   *admin.Leaders
	Partition int32
	End       int64 // the offsets in [Next, End) remain
	MaxBytes  int32 // of the partition in one fetch; 0 means 1 MiB
	// Err ends the reading of the partition.
	Err error

	byleader.Attempts
	at           logread.Position // at its leader, without an offset
	wait         time.Duration    // for which the present failures may last
	unknownSince time.Time        // the topic's id
	noticed      bool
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
	return &Reader{connections: connections{cl, dialer, "gregor-backup", map[int32]*Link{}}, waits: waits}
}

// SetClientID replaces the client id gregor-backup. It must be called before Read.
func (r *Reader) SetClientID(id string) { r.clientID = id }

// Close closes the connections.
func (r *Reader) Close() { r.close() }

// Store takes a decision with the verdict Take or NoRecords. The batches are valid during the call. It may move the cursor's end.
type Store func(*Cursor, continuity.Decision) error

// Read reads each partition up to its end, or until it has an error.
func (r *Reader) Read(ctx context.Context, cursors []*Cursor, store Store) {
	isDone := func(c *Cursor) bool { return c.Next >= c.End && !c.Compare }
	askLeaders(ctx, cursors, r.waits, isDone, func(leader int32, cursors []*Cursor, positions []logread.Position) []error {
		for i, c := range cursors {
			at := &positions[i]
			at.Offset, at.MaxBytes, at.LastEpoch = c.BeginFetch(at.LeaderEpoch, time.Now()), cmp.Or(c.MaxBytes, partitionBytes), new(c.LastEpoch)
			if c.Compare && c.IsByName() { // room for a large batch after the compared one
				at.MaxBytes = responseBytes
			}
		}
		send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return r.send(ctx, leader, req) }
		answers, pause := logread.Reader{Send: send, Committed: true, AllLetters: true, MaxBytes: responseBytes, Wait: fetchWait}.Fetch(ctx, positions...)
		errs := r.handle(ctx, r.links[leader], cursors, answers, store)
		sleep.For(ctx, pause) // of a quota
		return errs
	})
}

// handle returns an error for each cursor that has made no progress, unless other partitions have filled the response.
func (r *Reader) handle(ctx context.Context, leader *Link, cursors []*Cursor, answers []logread.Answer, store Store) []error {
	errs := make([]error, len(cursors))
	hasRecords := slices.ContainsFunc(answers, func(a logread.Answer) bool { return len(a.RecordBatches) > 0 })
	var probed []int
	for i, c := range cursors {
		d := c.Decide(continuity.Fetch{Answer: &answers[i], Now: time.Now(), End: c.End, WasFull: hasRecords, Buffer: r.batches})
		r.batches = d.Batches
		errs[i] = r.follow(c, d, store)
		if d.Verdict == continuity.Probe {
			probed = append(probed, i)
		}
	}
	for _, i := range probed { // only now, because a probe overwrites the response
		if leader.ProveEmpty(ctx, &answers[i]) {
			errs[i] = r.follow(cursors[i], cursors[i].SkipEmpty(answers[i].LastStableOffset), store)
		}
	}
	hasProgress := slices.Contains(errs, nil)
	for i, err := range errs {
		if hasProgress && errors.Is(err, logread.ErrNoRecords) {
			errs[i] = nil
		}
	}
	return errs
}

// follow carries out a decision.
func (r *Reader) follow(c *Cursor, d continuity.Decision, store Store) error {
	switch d.Verdict {
	case continuity.Take, continuity.NoRecords:
		if d.Next == c.Next || c.Next >= c.End { // the fetch was only a comparison
			return nil
		}
		if err := store(c, d); err != nil {
			return logread.Permanent(err)
		}
		c.Advance(d)
		return nil
	case continuity.Compare:
		return nil
	case continuity.Diverged:
		return logread.Permanent(continuity.ErrDiverged)
	case continuity.Failed:
		return d.Err
	case continuity.Held:
		r.noticeTransaction(c, d.LastStable)
		return errOpenTransaction
	}
	return logread.ErrNoRecords
}

func (r *Reader) noticeTransaction(c *Cursor, start int64) {
	if c.HasFailedFor(noticeAfter) && !c.noticed && r.Waiting != nil {
		c.noticed = true
		r.Waiting(c, start)
	}
}
