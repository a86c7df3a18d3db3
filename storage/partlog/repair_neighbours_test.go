package partlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// storedBatch returns a batch of one record, as a leader has stored it.
func storedBatch(base ids.Offset, epoch ids.LeaderEpoch, valueBytes int) []byte {
	b := makeBatch(1, testNow, valueBytes, int64(epoch), batch.Options{})
	binary.BigEndian.PutUint64(b, uint64(base))
	binary.BigEndian.PutUint32(b[12:], uint32(epoch))
	return b
}

func logOfBatches(t *testing.T, batches ...[]byte) *Log {
	l := mustOpen(t, testOptions(dataDisk(t), quietEnv(), tieredConfig()))
	_, err := l.AppendAsFollower(slices.Concat(batches...), 9)
	must(t, errors.Join(err, l.Flush()))
	return l
}

func TestRecoveryKeepsTheLastBatchAfterADamagedHeader(t *testing.T) {
	first := storedBatch(0, 1, 5)
	l := logOfBatches(t, first, storedBatch(1, 1, 5), storedBatch(2, 1, 5))
	must(t, l.Close(false))
	changeSegment(t, l, 0, func(b []byte) { clear(b[len(first):][:batch.HeaderSize]) })
	o := testOptions(l.dir.FS, quietEnv(), tieredConfig())
	o.RecoveryPoint = 2
	if end := mustOpen(t, o).EndOffset(); end != 3 {
		t.Fatalf("the log ends at %d", end)
	}
}

func TestRecoveryKeepsTheLastBatchOfAFormerlyCompactedLog(t *testing.T) {
	l := logOfBatches(t, storedBatch(0, 1, 5), storedBatch(4, 1, 5), storedBatch(8, 1, 5))
	if end := afterKill(t, l).EndOffset(); end != 9 {
		t.Fatalf("the log ends at %d", end)
	}
}

// logWithDamage returns a committed log. A read has found that its second batch is damaged.
func logWithDamage(t *testing.T, change func(second []byte), batches ...[]byte) *Log {
	l := logOfBatches(t, batches...)
	l = afterStop(t, l, func() { changeSegment(t, l, 0, func(b []byte) { change(b[len(batches[0]):][:len(batches[1])]) }) })
	l.SetHighWatermark(l.EndOffset())
	if _, err := l.Read(1, 1, l.EndOffset(), true); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	return l
}

func flipLastValue(b []byte) { b[len(b)-2] ^= 1 }

// The topic was compacted in the past, and the other replica has removed more records from the batch.
func TestSmallerCopyOverwritesNoGoodBatch(t *testing.T) {
	for name, change := range map[string]func([]byte){"records": flipLastValue, "header": func(b []byte) { clear(b) }} {
		rest := [][]byte{storedBatch(2, 1, 200), storedBatch(3, 1, 200)}
		l := logWithDamage(t, change, storedBatch(0, 1, 5), storedBatch(1, 1, 200), rest[0], rest[1])
		if err := l.ReplaceDamaged(storedBatch(1, 1, 100)); err == nil && name == "records" {
			t.Error("the copy was written, although the header has another size")
		}
		_ = l.ReplaceDamaged(rest[0])
		changeSegment(t, l, 0, func(b []byte) {
			if !bytes.HasSuffix(b, slices.Concat(rest...)) {
				t.Errorf("damaged %s: a good batch was overwritten", name)
			}
		})
	}
}

// After an unclean election, the old leader has other records below its high watermark until it truncates its log.
func TestCopyOfADivergedReplicaIsRefused(t *testing.T) {
	for name, change := range map[string]func([]byte){"records": flipLastValue, "header": func(b []byte) { clear(b) }} {
		good := storedBatch(1, 2, 5)
		l := logWithDamage(t, change, storedBatch(0, 2, 5), good, storedBatch(2, 2, 5))
		if l.ReplaceDamaged(storedBatch(1, 1, 5)) == nil {
			t.Errorf("damaged %s: the copy was written, and the epochs are %v", name, l.epochs.Entries())
		} else {
			must(t, l.ReplaceDamaged(good))
		}
	}
}

func TestCopyOfADivergedReplicaIsRefusedAtTheStartOfAnEpoch(t *testing.T) {
	l := logWithDamage(t, flipLastValue, storedBatch(0, 1, 5), storedBatch(1, 2, 5), storedBatch(2, 2, 5))
	if l.ReplaceDamaged(storedBatch(1, 1, 5)) == nil {
		t.Errorf("the copy was written, and the epochs are %v", l.epochs.Entries())
	}
}
