package share

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// receipt says where redrive has appended the record of a letter.
type receipt struct {
	topicID     [8]byte // the first half, which differs between a topic and its copies
	offset      int64   // -1 for a duplicate letter, which is not sent
	timestampMs int64
}

// receiptBytes is the stored size of a fingerprint and its receipt.
const receiptBytes = 32

// fingerprint identifies a letter in every copy of its topic. A later letter at the same offset has another fingerprint.
type fingerprint [8]byte

func (l *letter) fingerprint() fingerprint {
	data := make([]byte, 0, 128)
	for _, n := range []int64{int64(l.stored.Partition), l.stored.Offset, l.stored.Timestamp.UnixMilli(), int64(l.origin.partition), l.offset} {
		data = binary.BigEndian.AppendUint64(data, uint64(n))
	}
	sum := sha256.Sum256(append(data, l.namedTopic...))
	return fingerprint(sum[:])
}

func parseReceipt(data []byte) (fingerprint, receipt) {
	offset, timestampMs := binary.BigEndian.Uint64(data[16:]), binary.BigEndian.Uint64(data[24:])
	return fingerprint(data), receipt{[8]byte(data[8:]), int64(offset), int64(timestampMs)}
}

// isNoted reports whether the notes have a letter, and no restore or failover has undone its redrive.
func (r *redrive) isNoted(ctx context.Context, l *letter, t *target) (bool, error) {
	isOlderThanSeries := l.series.Topic.IsZero()
	if isOlderThanSeries || !extensions.IsQueueLetterTopic(r.letterTopic) {
		if err := r.loadNotes(ctx, isOlderThanSeries); err != nil {
			return false, err
		}
	}
	if r.hiddenNotes != nil && isOlderThanSeries {
		return false, fmt.Errorf("the letter at %d:%d: %w", l.stored.Partition, l.stored.Offset, r.hiddenNotes)
	}
	if r.notes == nil {
		return false, nil
	}
	sent, hasReceipt := r.notes.receipts[l.fingerprint()]
	if !hasReceipt {
		return r.notes.hasBit(l), nil
	}
	if sent.offset < 0 || sent.topicID == [8]byte(t.id[:]) {
		return true, nil
	}
	isUndone, err := r.isUndone(ctx, l, sent)
	return !isUndone, err
}

// isUndone reports whether the job's topic is a copy that contains the failed record, but not the record that redrive has
// appended. Backups and mirrors end each partition at another time, so the notes may be ahead of that topic.
//
// Retention and compaction remove the failed record first. A topic that was only created again contains neither record.
func (r *redrive) isUndone(ctx context.Context, l *letter, sent receipt) (bool, error) {
	log, err := r.logOf(ctx, l.origin.topic)
	if err != nil || l.offset < log.starts[l.origin.partition] {
		return false, err
	}
	appended, err := recordOrNil(r.appended.at(ctx, l.origin, sent.offset))
	if err != nil || (appended != nil && appended.Timestamp.UnixMilli() == sent.timestampMs) {
		return false, err
	}
	failed, err := recordOrNil(r.logs.at(ctx, l.origin, l.offset))
	if err != nil || failed == nil {
		return false, err
	}
	isOtherRecord := failed.Timestamp.UnixMilli() > sent.timestampMs || (l.hasCopy() && !hasSameContent(failed, l.stored))
	if isOtherRecord || (appended != nil && hasLogAppendTime(appended) && hasSameContent(appended, failed)) {
		return false, nil
	}
	// The failed record may be from an earlier fetch, and retention may have deleted both records since.
	start, _, err := r.logs.topic(l.origin.topic).Range(ctx, l.origin.partition, retryTimeout)
	if err != nil {
		return false, fmt.Errorf("read the log start of %v: %w", l.origin, err)
	}
	return start <= l.offset, nil
}

func hasLogAppendTime(r *kgo.Record) bool { return r.Attrs.TimestampType() == 1 }

func recordOrNil(r *kgo.Record, err error) (*kgo.Record, error) {
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, nil
	}
	return r, err
}

func hasSameContent(a, b *kgo.Record) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
