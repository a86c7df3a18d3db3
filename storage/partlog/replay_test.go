package partlog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func changeSegment(t *testing.T, l *Log, base ids.Offset, change func([]byte)) {
	name := l.dir.Path + "/" + segment.FileName(base, segment.LogSuffix)
	b, err := vfs.ReadFile(l.dir.FS, name, 1<<20)
	must(t, err)
	change(b)
	must(t, writeFile(l.dir.FS, name, b, true))
}

func TestNoWrongBitTurnsAnAbortIntoACommit(t *testing.T) {
	whole := flushedTieredLog(t)
	for base, offset := range map[ids.Offset]ids.Offset{10: 10, 20: 29} { // the records and the marker
		s, err := whole.Read(offset, 1, 40, true)
		must(t, err)
		good := make([]byte, s.Len)
		_, err = s.ReadAt(good, 0)
		s.Release()
		must(t, err)
		for bit := range 8 * len(marker(7, 0, false)) {
			l := flushedTieredLog(t)
			l = afterStop(t, l, func() {
				changeSegment(t, l, base, func(b []byte) { b[int(s.Off)+bit/8] ^= 1 << (bit % 8) })
				removeEach(t, l, segment.SnapshotSuffix, 20, 30, 40)
				removeEach(t, l, segment.TxnSuffix, 20)
			})
			aborted, err := l.AbortedTxns(nil, 10, 20)
			if err != nil && l.ReplaceDamaged(good) == nil {
				aborted, err = l.AbortedTxns(nil, 10, 20)
			}
			if err != nil || fmt.Sprint(aborted) != "[{7 10}]" {
				t.Errorf("bit %d of offset %d: the aborted transactions are %v: %v", bit, offset, aborted, err)
			}
		}
	}
}

func TestAbortIsAppendedWhileDamageHidesTheTransactionIndex(t *testing.T) {
	l := flushedTieredLog(t)
	add := func(b []byte, origin Origin) {
		_, err := l.AppendAsLeader(b, 4, origin, testNow, nil)
		must(t, err)
	}
	for id := range int64(2) {
		add(makeBatch(1, testNow, 5, 1, batch.Options{Producer: &batch.Producer{ID: id}, Transactional: true}), Client)
	}
	add(marker(0, 0, false), Coordinator)
	var good []byte
	l = afterStop(t, l, func() {
		changeSegment(t, l, 40, func(b []byte) {
			h, _ := segment.ParseHeader(b)
			good = append(good, b[:h.Size]...)
			b[50] ^= 4
		})
		cutLastByte(t, l, segment.TxnSuffix, 40)
	})
	add(marker(1, 0, false), Coordinator)
	must(t, l.ReplaceDamaged(good))
	if aborted, err := l.AbortedTxns(nil, 40, 44); err != nil || fmt.Sprint(aborted) != "[{0 40} {1 41}]" {
		t.Fatalf("the aborted transactions are %v: %v", aborted, err)
	}
}

func TestRecoveryKeepsNoRaisedOffsetOrEpoch(t *testing.T) {
	const offset, epoch = 7, 15
	for _, c := range []struct {
		base  ids.Offset
		field int
	}{{10, offset}, {20, offset}, {40, offset}, {10, epoch}, {20, epoch}} {
		l := flushedTieredLog(t)
		_, err := l.AppendAsLeader(makeBatch(1, testNow, 5, 1, batch.Options{}), 4, Client, testNow, nil)
		must(t, errors.Join(err, l.Flush()))
		changeSegment(t, l, c.base, func(b []byte) { b[c.field] ^= 64 })
		if l = afterKill(t, l); l.EndOffset() != c.base {
			t.Errorf("%+v: the log ends at %d", c, l.EndOffset())
		}
	}
}

func TestRepairHidesNoUncleanElection(t *testing.T) {
	leader := flushedTieredLog(t)
	must(t, leader.TruncateTo(0))
	_, err := leader.AppendAsLeader(makeBatch(10, testNow+1, 5, 1, batch.Options{}), 9, Client, testNow, nil)
	must(t, err)
	other := readAll(t, leader, 0, 1000)
	l := flushedTieredLog(t)
	l = afterStop(t, l, func() { changeSegment(t, l, 0, func(b []byte) { b[70] ^= 1 }) })
	l.SetHighWatermark(40)
	if _, err := l.Read(0, 1000, 40, true); err == nil || l.ReplaceDamaged(other) == nil {
		t.Errorf("the batch was read or replaced: %v", err)
	}
	diverged := errors.New("diverged")
	if err := l.Refill(0, otherReplica{t, leader, diverged}); !errors.Is(err, diverged) {
		t.Errorf("the refill says %v", err)
	}
	if _, err := l.Read(0, 1000, 40, true); err == nil {
		t.Error("the segment was replaced")
	}
}
