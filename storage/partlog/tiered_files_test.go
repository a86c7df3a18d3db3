package partlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// flushedTieredLog has segments of 10 offsets. Producer 7 has the offsets 10 to 19, and aborts them at 29.
func flushedTieredLog(t *testing.T) *Log {
	l := tieredLog(t, dataDisk(t))
	must(t, l.Flush())
	return l
}

var openAt20 = RemoteProducers{Snapshot: producers.EncodeInfo([]producers.Info{{ProducerID: 7, LastSequence: -1, LastOffset: -1, TxnFirst: 10}})}

func cutLastByte(t *testing.T, l *Log, suffix string, base ids.Offset) {
	f, err := l.dir.FS.OpenFile(l.dir.Path+"/"+segment.FileName(base, suffix), os.O_RDWR)
	must(t, err)
	size, err := f.Size()
	must(t, errors.Join(err, f.Truncate(size-1), f.Close()))
}

func TestRecoveryKeepsTheSegmentsAfterAShortenedOne(t *testing.T) {
	l := flushedTieredLog(t)
	cutLastByte(t, l, segment.LogSuffix, 20)
	for range 2 {
		l = afterKill(t, l)
		if m := l.Defects().Of(defects.Hole); len(m) != 1 || fmt.Sprint(m[0].From, m[0].To, l.EndOffset()) != "29 30 40" {
			t.Fatalf("the log ends at %d, and lacks %v", l.EndOffset(), m)
		}
	}
}

func removeEach(t *testing.T, l *Log, suffix string, bases ...ids.Offset) {
	for _, base := range bases {
		must(t, l.dir.FS.Remove(l.dir.Path+"/"+segment.FileName(base, suffix)))
	}
}

func TestRecoveryKeepsTheEpochsOfARemovedSegment(t *testing.T) {
	l := flushedTieredLog(t)
	removeEach(t, l, segment.LogSuffix, 20)
	for range 2 {
		l = afterKill(t, l)
		wantTiers(t, l, "0 0 40 [{1 0} {2 10} {3 20} {4 30}]")
	}
}

// afterStop opens a log again as after a clean stop, during which an operator has changed its files.
func afterStop(t *testing.T, l *Log, change func()) *Log {
	o := testOptions(l.dir.FS, quietEnv(), tieredConfig())
	o.CleanShutdown, o.RecoveryPoint = true, l.EndOffset()
	must(t, l.Close(true))
	change()
	return mustOpen(t, o)
}

func TestProducersAreLoadedAcrossAShortenedSegment(t *testing.T) {
	l := flushedTieredLog(t)
	l = afterStop(t, l, func() {
		cutLastByte(t, l, segment.LogSuffix, 0)
		cutLastByte(t, l, segment.LogSuffix, 20)
		removeEach(t, l, segment.SnapshotSuffix, 10, 20, 30, 40)
	})
	_, err := l.ActiveProducers()
	must(t, err)
}

func TestSegmentThatIsRemovedFromAnOpenLogIsDescribedAgain(t *testing.T) {
	l := afterStop(t, flushedTieredLog(t), func() {})
	_, err := l.SegmentInfos()
	must(t, err)
	removeEach(t, l, segment.LogSuffix, 10)
	if _, err := l.Read(10, 100, 40, true); !errors.Is(err, ErrMissing) {
		t.Fatal(err)
	}
	if infos, err := l.SegmentInfos(); err != nil || !infos[1].Incomplete {
		t.Fatalf("the segments are %v: %v", infos, err)
	}
}

func TestRemoteRecordsWaitForAMissingMarker(t *testing.T) {
	l := flushedTieredLog(t)
	expire(t, l, 20)
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 20) })
	if aborted, err := l.AbortedTxns(nil, 10, 20); !errors.Is(err, ErrMissing) {
		t.Fatalf("the aborted transactions are %v: %v", aborted, err)
	}
}

func TestUnreadableSnapshotAtTheLocalStartCountsAsLost(t *testing.T) {
	for name, use := range map[string]func(*Log) (misled bool){
		"a copy": func(l *Log) bool {
			f, err := l.OpenSealed(20)
			if err == nil {
				f.Close()
			}
			return err == nil
		},
		"a move": func(l *Log) bool { r, _ := l.RemotePart(); return len(r.Producers) > 0 },
		"a read": func(l *Log) bool { _, _ = l.AbortedTxns(nil, 10, 20); return false },
	} {
		l := flushedTieredLog(t)
		expire(t, l, 20)
		l = afterStop(t, l, func() {
			cutLastByte(t, l, segment.SnapshotSuffix, 20)
			cutLastByte(t, l, segment.TxnSuffix, 20)
		})
		if use(l) || !l.LacksRemoteTransactions() {
			t.Errorf("%s goes on as if no transaction were open", name)
		}
	}
}

func TestIndexAfterAGapIsRebuiltFromTheNextSnapshot(t *testing.T) {
	l := flushedTieredLog(t)
	l = afterStop(t, l, func() {
		removeEach(t, l, segment.LogSuffix, 10)
		removeEach(t, l, segment.IndexSuffix, 0, 20)
		removeEach(t, l, segment.TxnSuffix, 20)
	})
	expire(t, l, 20)
	if aborted, err := l.AbortedTxns(nil, 10, 20); err != nil || fmt.Sprint(aborted) != "[{7 10}]" {
		t.Fatalf("the aborted transactions are %v: %v", aborted, err)
	}
}

func TestInterruptedRestoreOfTransactionsIsRepeated(t *testing.T) {
	disk := vfs.NewFaulty(dataDisk(t))
	l := tieredLog(t, disk)
	must(t, l.Flush())
	expire(t, l, 20)
	l = afterStop(t, l, func() {
		removeEach(t, l, segment.SnapshotSuffix, 20)
		removeEach(t, l, segment.TxnSuffix, 20)
	})
	// As in a kill, the index is not written, and nothing is cleaned up.
	disk.Set(vfs.Fault{Op: vfs.OpWrite, Name: ".txnindex", Err: syscall.EIO}, vfs.Fault{Op: vfs.OpRemove, Name: "20.snapshot", Err: syscall.EIO})
	if l.SetRemoteTransactions(20, l.TruncationCount(), openAt20) == nil {
		t.Fatal("the index was written")
	}
	if disk.Set(); !afterKill(t, l).LacksRemoteTransactions() {
		t.Fatal("the incomplete index is trusted")
	}
}

func TestRestoreOfTransactionsFindsTheFirstSegmentRemoved(t *testing.T) {
	l := flushedTieredLog(t)
	expire(t, l, 20)
	l = afterStop(t, l, func() { removeEach(t, l, segment.SnapshotSuffix, 20) })
	removeEach(t, l, segment.LogSuffix, 20)
	must(t, l.SetRemoteTransactions(20, l.TruncationCount(), openAt20))
	if len(l.Defects().Of(defects.Hole)) != 1 {
		t.Fatalf("the log lacks %v", l.Defects().Of(defects.Hole))
	}
}

func TestFullDiskLeavesNoEmptyTransactionIndexThatIsTrusted(t *testing.T) {
	disk := vfs.NewFaulty(dataDisk(t))
	l := tieredLog(t, disk)
	l = afterStop(t, l, func() {
		removeEach(t, l, segment.TxnSuffix, 20)
		disk.Set(vfs.Fault{Op: vfs.OpWrite, Name: ".txnindex", Err: syscall.ENOSPC})
	})
	disk.Set()
	l = afterStop(t, l, func() {})
	if aborted, err := l.AbortedTxns(nil, 10, 20); err != nil || fmt.Sprint(aborted) != "[{7 10}]" {
		t.Fatalf("the aborted transactions are %v: %v", aborted, err)
	}
}

func TestTransactionIndexIsComparedBeforeItIsCopied(t *testing.T) {
	l := flushedTieredLog(t)
	for _, id := range []int64{8, 9} {
		_, err := l.AppendAsLeader(makeBatch(1, testNow, 5, 1, batch.Options{Producer: &batch.Producer{ID: id}, Transactional: true}), 4, Client, testNow, nil)
		must(t, err)
		_, err = l.AppendAsLeader(marker(id, 0, false), 4, Coordinator, testNow, nil)
		must(t, err)
	}
	must(t, l.Roll())
	entry := len(segment.AppendAbortedTxn(nil, segment.AbortedTxn{}))
	l = afterStop(t, l, func() {
		for range entry {
			cutLastByte(t, l, segment.TxnSuffix, 40)
		}
	})
	f, err := l.OpenSealed(40)
	must(t, err)
	defer f.Close()
	if len(f.TxnIndex) != 2*entry {
		t.Fatalf("the store would get %d of 2 aborted transactions", len(f.TxnIndex)/entry)
	}
}

func TestRefillThatTheLocalStartHasPassedKeepsTheAborts(t *testing.T) {
	l := flushedTieredLog(t)
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 10) })
	l.SetDeletableEnd(20, l.TruncationCount())
	must(t, l.Refill(10, nil)) // no batch is needed any more
	if aborted, err := l.AbortedTxns(nil, 10, 20); err != nil || fmt.Sprint(aborted) != "[{7 10}]" {
		t.Fatalf("the aborted transactions are %v: %v", aborted, err)
	}
	if st, err := l.producers.readSnapshot(20); err != nil || st.Guard(7, 0).Unknown {
		t.Fatalf("the snapshot at the local start lacks the open transaction: %v", err)
	}
}

func TestRecoveryCrossesAGapBeforeTheLogStart(t *testing.T) {
	for name, change := range map[string]func(*Log){
		"shortened": func(l *Log) { cutLastByte(t, l, segment.LogSuffix, 20) },
		"removed":   func(l *Log) { removeEach(t, l, segment.LogSuffix, 20) },
	} {
		l := flushedTieredLog(t)
		must(t, l.Close(false))
		change(l)
		o := testOptions(l.dir.FS, quietEnv(), tieredConfig())
		o.LogStartOffset = 30
		l = mustOpen(t, o)
		if _, open := l.FirstUnstableOffset(); l.EndOffset() != 40 || l.Defects().Has(defects.Hole) || open {
			t.Errorf("%s: the log ends at %d, lacks %v, and has an open transaction: %v", name, l.EndOffset(), l.Defects().Of(defects.Hole), open)
		}
	}
}

func TestListOfSegmentsSurvivesAPowerCut(t *testing.T) {
	disk := dataDisk(t)
	l := tieredLog(t, disk)
	must(t, l.Flush())
	o := testOptions(disk.CrashClone(0, rand.New(rand.NewPCG(1, 1))), quietEnv(), tieredConfig())
	o.RecoveryPoint = 40
	must(t, o.FS.Remove(o.Dir+"/"+segment.FileName(10, segment.LogSuffix)))
	if m := mustOpen(t, o).Defects().Of(defects.Hole); len(m) != 1 || m[0].From != 10 {
		t.Fatalf("the log lacks %v", m)
	}
}

func TestTransactionIsNotCopiedWhileItsMarkerMayBeMissing(t *testing.T) {
	l := flushedTieredLog(t)
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 20) })
	for base, want := range map[ids.Offset]error{0: nil, 10: ErrMissing} {
		f, err := l.OpenSealed(base)
		if f.Close(); !errors.Is(err, want) {
			t.Errorf("segment %d: %v", base, err)
		}
	}
}

func TestTransactionIndexThatLacksWholeEntriesIsRebuilt(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		l := mustOpen(t, testOptions(dataDisk(t), quietEnv(), tieredConfig()))
		for id := range int64(2) {
			_, err := l.AppendAsLeader(makeBatch(1, testNow, 5, 1, batch.Options{Producer: &batch.Producer{ID: id}, Transactional: true}), 1, Client, testNow, nil)
			must(t, err)
			_, err = l.AppendAsLeader(marker(id, 0, false), 1, Coordinator, testNow, nil)
			must(t, err)
		}
		if sealed {
			must(t, l.Roll())
		}
		l = afterStop(t, afterStop(t, l, func() {}), func() {
			for range segment.AppendAbortedTxn(nil, segment.AbortedTxn{}) {
				cutLastByte(t, l, segment.TxnSuffix, 0)
			}
		})
		if aborted, err := l.AbortedTxns(nil, 0, 4); err != nil || len(aborted) != 2 {
			t.Errorf("sealed %v: the aborted transactions are %v: %v", sealed, aborted, err)
		}
	}
}

func TestDamagedStoreLeavesTheLocalAborts(t *testing.T) {
	l := flushedTieredLog(t)
	expire(t, l, 20)
	l = afterStop(t, l, func() { removeEach(t, l, segment.SnapshotSuffix, 20) })
	must(t, l.SetRemoteTransactions(20, l.TruncationCount(), RemoteProducers{Lost: true}))
	if aborted, err := l.AbortedTxns(nil, 10, 20); err != nil || fmt.Sprint(aborted) != "[{7 10}]" {
		t.Fatalf("the aborted transactions are %v: %v", aborted, err)
	}
}

func TestRecoveredLogDoesNotEndWithMissingRecords(t *testing.T) {
	l := flushedTieredLog(t)
	must(t, l.Close(false))
	list, err := vfs.ReadFile(l.dir.FS, l.dir.Path+"/"+SegmentListFile, 1<<20)
	list = list[:4*listEntrySize] // two segments with one epoch each, as after a power cut
	must(t, errors.Join(err, writeFile(l.dir.FS, l.dir.Path+"/"+SegmentListFile, list, true)))
	removeEach(t, l, segment.LogSuffix, 10, 20)
	if l = afterKill(t, l); l.EndOffset() != 10 {
		t.Fatalf("the log ends at %d, and lacks %v", l.EndOffset(), l.Defects().Of(defects.Hole))
	}
}

func TestRefillFromTheLogStartLeavesNoTransactionOpen(t *testing.T) {
	write := func() *Log {
		l := flushedTieredLog(t)
		must(t, l.TruncateTo(20))
		_, err := l.AppendAsLeader(marker(7, 0, true), 3, Coordinator, testNow, nil)
		must(t, err)
		_, err = l.AppendAsLeader(makeBatch(9, testNow, 5, 1, batch.Options{}), 3, Client, testNow, nil)
		must(t, errors.Join(err, l.Roll()))
		return l
	}
	whole, l := write(), write()
	l = afterStop(t, l, func() { removeEach(t, l, segment.LogSuffix, 20) })
	_, err := l.AdvanceStartOffset(21)
	must(t, errors.Join(err, l.Refill(20, otherReplica{t: t, log: whole})))
	if first, open := l.FirstUnstableOffset(); open {
		t.Fatalf("a transaction is open since %d", first)
	}
}
