package mirror

import (
	"context"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// An open transaction hides all later records of its partition from the mirror. Group offsets must wait for those records only
// if some of them are finished work. The records of open transactions are not: their producer commits its offsets together
// with them, or later. So a lane scans the hidden range of a partition that stays blocked.

const (
	// markerDelay is the time that a coordinator may need to write all markers of a transaction, also if it fails meanwhile.
	// For that long, the offsets of a committed transaction can be visible while its records still look open.
	markerDelay = 30 * time.Second
	// A scan reads records that the copy reads again later. So it begins late, and fetches rarely.
	scanAfter, scanInterval = 20 * time.Second, time.Second
)

// openTransactionError is the offset of the transaction that blocks a partition.
type openTransactionError int64

func (e openTransactionError) Error() string {
	return fmt.Sprintf("a transaction has been open on the source since offset %d; 'gregor txn list' shows it, and 'gregor txn abort' ends it", int64(e))
}

// transactionScan is the progress in the hidden range of one partition. Its zero value means that no transaction blocks the partition.
type transactionScan struct {
	due         time.Time
	next        int64
	hasFinished bool // the range contains a marker, or a batch outside of transactions
}

func (s *transactionScan) begin(from int64, now time.Time) {
	if s.due.IsZero() {
		s.due, s.next = now.Add(scanAfter), from
	}
}

// add reports whether all batches up to the answer's high watermark belong to open transactions.
func (s *transactionScan) add(a *logread.Answer) bool {
	for b, err := range a.Batches(continuity.MaxDecompressed) {
		if err != nil {
			return false
		}
		if b.IsControl() || !b.IsTransactional() {
			s.hasFinished = true
			return false
		}
		s.next = int64(b.NextOffset())
	}
	return s.next >= a.HighWatermark
}

func (l *lane) scanTransactions(ctx context.Context) {
	var due []*cursor
	var positions []logread.Position
	asked := time.Now()
	for _, c := range l.cursors {
		isDue := !c.scan.due.IsZero() && !asked.Before(c.scan.due)
		if isDue && c.isCompared && !c.scan.hasFinished {
			at := c.from
			at.Offset, at.MaxBytes = c.scan.next, l.responseBytes
			due, positions = append(due, c), append(positions, at)
		}
	}
	if len(due) == 0 {
		return
	}
	answers, pause := logread.Reader{Send: l.source.Send, AllLetters: true, MaxBytes: l.responseBytes}.Fetch(ctx, positions...)
	for i, c := range due {
		c.scan.due = asked.Add(scanInterval)
		if c.scan.add(&answers[i]) {
			c.update(func(p *progress) { p.onlyOpen = mark{c.scan.next, asked.Add(-markerDelay), c.from.LeaderEpoch} })
		}
	}
	sleep.For(ctx, pause)
}
