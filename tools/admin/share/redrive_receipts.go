package share

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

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

func appendReceipt(data []byte, of fingerprint, r receipt) []byte {
	data = append(append(data, of[:]...), r.topicID[:]...)
	data = binary.BigEndian.AppendUint64(data, uint64(r.offset))
	return binary.BigEndian.AppendUint64(data, uint64(r.timestampMs))
}

func parseReceipt(data []byte) (fingerprint, receipt) {
	offset, timestampMs := binary.BigEndian.Uint64(data[16:]), binary.BigEndian.Uint64(data[24:])
	return fingerprint(data), receipt{[8]byte(data[8:]), int64(offset), int64(timestampMs)}
}

// wasSent reports whether an earlier run has sent a letter, and no restore or failover has undone that.
func (r *redrive) wasSent(ctx context.Context, l *letter) (bool, error) {
	sent, hasReceipt := r.sent.receipts[l.fingerprint()]
	if !hasReceipt {
		return r.sent.hasBit(l), nil
	}
	if !r.hasNewTopicID(l, sent) {
		return true, nil
	}
	isUndone, err := r.isUndone(ctx, l, sent)
	return !isUndone, err
}

// hasNewTopicID reports whether the topic to which a letter was sent has been restored, mirrored or created again since.
func (r *redrive) hasNewTopicID(l *letter, sent receipt) bool {
	t := r.targets[l.origin.topic]
	return sent.offset >= 0 && int(l.origin.partition) < t.partitions && sent.topicID != t.id
}

// isDuplicate reports whether an earlier letter is about the same job, and remembers the letter. A restored topic uses offsets
// again. So a job that was written after the earlier letter was sent is another job, even if the two letters are equal.
func (r *redrive) isDuplicate(ctx context.Context, l *letter) (bool, error) {
	id := l.id()
	first, isDuplicate := r.recent.first(id)
	if sent, hasReceipt := r.sent.receipts[first]; isDuplicate && hasReceipt && r.hasNewTopicID(l, sent) {
		job, err := recordOrNil(r.logs.at(ctx, l.origin, l.offset))
		if err != nil {
			return false, err
		}
		isDuplicate = job == nil || min(job.Timestamp.UnixMilli(), l.stored.Timestamp.UnixMilli()) <= sent.timestampMs
	}
	if !isDuplicate {
		first = l.fingerprint()
	}
	r.recent.setFirst(id, first)
	return isDuplicate, nil
}

// isUndone reports whether the job's topic is a copy that contains the failed record, but not the record that redrive has
// appended. Backups and mirrors end each partition at another time, so the notes may be ahead of that topic.
//
// Retention and compaction remove the failed record first. A topic that was only created again contains neither record.
func (r *redrive) isUndone(ctx context.Context, l *letter, sent receipt) (bool, error) {
	if l.offset < r.logStarts[l.origin] {
		return false, nil
	}
	appended, err := recordOrNil(r.appended.at(ctx, l.origin, sent.offset))
	if err != nil || (appended != nil && appended.Timestamp.UnixMilli() == sent.timestampMs) {
		return false, err
	}
	failed, err := recordOrNil(r.logs.at(ctx, l.origin, l.offset))
	if err != nil {
		return false, err
	}
	if failed != nil {
		hasCopy := l.stored.Key != nil || l.stored.Value != nil
		isOtherRecord := failed.Timestamp.UnixMilli() > sent.timestampMs || (hasCopy && !hasSameContent(failed, l.stored))
		hasLogAppendTime := appended != nil && appended.Attrs.TimestampType() == 1
		if isOtherRecord || (hasLogAppendTime && hasSameContent(appended, failed)) {
			return false, nil
		}
	}
	// The failed record may be from an earlier fetch, and retention may have deleted both records since.
	start, _, err := r.logs.topic(l.origin.topic).Range(ctx, l.origin.partition, retryTimeout)
	if err != nil {
		return false, fmt.Errorf("read the log start of %v: %w", l.origin, err)
	}
	r.logStarts[l.origin] = start
	return failed != nil && start <= l.offset, nil
}

func recordOrNil(r *kgo.Record, err error) (*kgo.Record, error) {
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, nil
	}
	return r, err
}

func hasSameContent(a, b *kgo.Record) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
