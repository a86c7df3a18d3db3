package partlog

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// abortedLog returns a log with one batch in each segment. The offsets 0 and 1 are a transaction
// that offset 2 aborts, and 3 and 4 are plain records. It was closed, and opened again after the files with the given
// beginnings and ends of names were removed.
func abortedLog(t *testing.T, clean bool, removed ...string) (*Log, Options) {
	t.Helper()
	cfg := DefaultConfig()
	o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
	l := mustOpen(t, o)
	for i := range int64(5) {
		b, origin := makeBatch(1, 1+i, 10, i, batch.Options{}), Client
		if i < 2 {
			b = makeBatch(1, 1+i, 10, i, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: int32(i)}, Transactional: true})
		} else if i == 2 {
			b, origin = txnEnd(1, 0, true, 0), Coordinator
		}
		err := l.Roll()
		if err == nil {
			_, err = l.AppendAsLeader(b, ids.LeaderEpoch(i), origin, testNow, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(l.Flush(), l.Close(clean)); err != nil {
		t.Fatal(err)
	}
	removeFiles(o, removed...)
	if o.CleanShutdown = clean; clean {
		o.RecoveryPoint = 5
	}
	return mustOpen(t, o), o
}

// removeFiles removes the files with the given beginnings and ends of names.
func removeFiles(o Options, removed ...string) {
	names, _ := o.FS.ReadDir(o.Dir)
	for _, e := range names {
		if slices.ContainsFunc(removed, func(s string) bool { return strings.HasPrefix(e.Name, s) || strings.HasSuffix(e.Name, s) }) {
			_ = o.FS.Remove(o.Dir + "/" + e.Name)
		}
	}
}

func wantAborted(t *testing.T, l *Log) {
	t.Helper()
	if got, err := l.AbortedTxns(nil, 0, 1); err != nil || !slices.Equal(got, []AbortedTxn{{1, 0}}) {
		t.Errorf("aborted: %v, %v", got, err)
	}
}

func TestRefillOfAMarker(t *testing.T) {
	whole, _ := abortedLog(t, true)
	for _, clean := range []bool{true, false} {
		l, o := abortedLog(t, clean, segment.FileName(2, ""))
		_, readErr := l.Read(2, 1000, 5, true)
		_, txnErr := l.AbortedTxns(nil, 0, 1)
		_, _, timeErr := l.OffsetForTimestamp(3)
		_, uploadErr := l.OpenSealed(2)
		for i, err := range []error{readErr, txnErr, timeErr, uploadErr} {
			if !errors.Is(err, ErrMissing) {
				t.Errorf("clean %v: reader %d has passed the gap: %v", clean, i, err)
			}
		}
		if first, open := l.FirstUnstableOffset(); open {
			t.Errorf("clean %v: a transaction seems open at %d", clean, first)
		}
		if err := l.Refill(2, otherReplica{t: t, log: whole}); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			wantAborted(t, l)
			if !bytes.Equal(readAll(t, l, 0, 1000), readAll(t, whole, 0, 1000)) || !slices.Equal(l.EpochHistory(), whole.EpochHistory()) {
				t.Errorf("clean %v: the logs differ; epochs %v", clean, l.EpochHistory())
			}
			_ = l.Close(false)
			o.CleanShutdown = false
			l = mustOpen(t, o)
		}
	}
}

func TestTruncationIntoMissingRecords(t *testing.T) {
	l, o := abortedLog(t, true, segment.FileName(1, ""), segment.FileName(2, ""))
	if err := errors.Join(l.TruncateTo(3), l.Close(false)); err != nil {
		t.Fatal(err)
	}
	o.CleanShutdown, o.RecoveryPoint = false, 1
	if l = mustOpen(t, o); l.EndOffset() != 1 || l.Defects().Of(defects.Hole) != nil {
		t.Errorf("the log ends at %d and lacks %v", l.EndOffset(), l.Defects().Of(defects.Hole))
	}
}

// The marker is in a later segment than the records, so no reader has to load that segment's offset index.
func TestRemovedIndexesAndEpochs(t *testing.T) {
	l, o := abortedLog(t, true, "index", ".snapshot", "leader-epoch-checkpoint", MetadataFile)
	wantAborted(t, l)
	if id, err := ReadMetadata(o.FS, o.Dir); len(l.EpochHistory()) != 5 || id != o.TopicID {
		t.Errorf("epochs %v, topic id %v, %v", l.EpochHistory(), id, err)
	}
}

func TestUnreadableTransactionIndexIsAnError(t *testing.T) {
	l, o := abortedLog(t, true)
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	disk, failure := vfs.NewFaulty(o.FS), errors.New("the disk has failed")
	o.FS = disk
	for name, read := range map[string]func(*Log) error{
		"consumer": func(l *Log) error { _, err := l.AbortedTxns(nil, 0, 5); return err },
		"cleaner":  func(l *Log) error { _, err := l.AbortedIndex(); return err },
	} {
		disk.Set()
		l := mustOpen(t, o)
		disk.Set(vfs.Fault{Op: vfs.OpOpen, Name: segment.TxnSuffix, Err: failure})
		if err := read(l); !errors.Is(err, failure) {
			t.Errorf("the %s gets %v", name, err)
		}
		_ = l.Close(false)
	}
}

// withoutCommitMarker returns a log that has lost the segment at offset 1 with a commit marker, and an intact replica.
// The transaction index of a later segment is built across the hole.
func withoutCommitMarker(t *testing.T, fsys vfs.FS) (l, whole *Log, _ Options) {
	cfg := DefaultConfig()
	write := func(fsys vfs.FS) (*Log, Options) {
		o := testOptions(fsys, testEnv(t), &cfg)
		l := mustOpen(t, o)
		for i := range int64(5) { // a committed transaction, an aborted one, and a plain record
			b, origin := makeBatch(1, 1+i, 10, i, batch.Options{Producer: &batch.Producer{ID: 1, Sequence: int32(i / 2)}, Transactional: i < 4}), Client
			if i%2 == 1 {
				b, origin = txnEnd(1, 0, i == 3, 0), Coordinator
			}
			err := l.Roll()
			if err == nil {
				_, err = l.AppendAsLeader(b, 0, origin, testNow, nil)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		return l, o
	}
	whole, _ = write(vfs.NewMem())
	l, o := write(fsys)
	err := l.Close(false)
	names, _ := o.FS.ReadDir(o.Dir)
	for _, e := range names {
		if strings.HasPrefix(e.Name, segment.FileName(1, "")) || strings.HasSuffix(e.Name, segment.SnapshotSuffix) || strings.HasSuffix(e.Name, segment.TxnSuffix) {
			err = errors.Join(err, o.FS.Remove(o.Dir+"/"+e.Name))
		}
	}
	l = mustOpen(t, o)
	_, _ = l.AbortedTxns(nil, 2, 5) // builds the later indexes across the gap
	if err = errors.Join(err, l.Flush()); err != nil {
		t.Fatal(err)
	}
	return l, whole, o
}

func TestRefilledCommitMarkerCorrectsLaterAborts(t *testing.T) {
	l, whole, _ := withoutCommitMarker(t, vfs.NewMem())
	if err := l.Refill(1, otherReplica{t: t, log: whole}); err != nil {
		t.Fatal(err)
	}
	if got, err := l.AbortedTxns(nil, 0, 5); err != nil || !slices.Equal(got, []AbortedTxn{{1, 2}}) {
		t.Errorf("aborted: %v, %v", got, err)
	}
}

func TestRemovedTransactionIndex(t *testing.T) {
	for _, clean := range []bool{true, false} {
		l, o := abortedLog(t, clean, segment.TxnSuffix)
		wantAborted(t, l)
		l.unloadAll()
		if err := o.FS.Remove(o.Dir + "/" + segment.FileName(2, segment.TxnSuffix)); err != nil {
			t.Fatal(err)
		}
		wantAborted(t, l)
	}
}

// The index of the active segment is removed between two aborts, and again while the log is closed.
func TestRemovedTransactionIndexOfTheActiveSegment(t *testing.T) {
	cfg := DefaultConfig()
	o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
	l, index := mustOpen(t, o), o.Dir+"/"+segment.FileName(0, segment.TxnSuffix)
	for producer := range int64(2) {
		_, err1 := l.AppendAsLeader(makeBatch(1, testNow, 10, 0, batch.Options{Producer: &batch.Producer{ID: producer}, Transactional: true}), 0, Client, testNow, nil)
		_, err2 := l.AppendAsLeader(txnEnd(producer, 0, true, 0), 0, Coordinator, testNow, nil)
		err3 := l.Flush()
		b, _ := vfs.ReadFile(o.FS, index, 1000)
		if txns, _ := segment.ParseAbortedTxns(index, b); len(txns) != int(producer)+1 || txns[0].Last != 1 {
			t.Errorf("the file has %v", txns)
		}
		if err := errors.Join(err1, err2, err3, o.FS.Remove(index)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	o.CleanShutdown, o.RecoveryPoint = true, 4
	if got, err := mustOpen(t, o).AbortedTxns(nil, 0, 4); err != nil || !slices.Equal(got, []AbortedTxn{{0, 0}, {1, 2}}) {
		t.Errorf("aborted: %v, %v", got, err)
	}
}

// The checkpoint of the recovery point is older than the flush.
func TestFlushedSegmentThatWasEmptiedAfterAKill(t *testing.T) {
	cfg := DefaultConfig()
	o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
	l := mustOpen(t, o)
	for i := range int64(3) {
		_, err := l.AppendAsLeader(makeBatch(1, 1, 10, i, batch.Options{}), 0, Client, testNow, nil)
		if err = errors.Join(err, l.Roll()); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(l.Flush(), l.Close(false), writeFile(o.FS, o.Dir+"/"+segment.FileName(1, segment.LogSuffix), nil, true)); err != nil {
		t.Fatal(err)
	}
	l = mustOpen(t, o)
	if m := l.Defects().Of(defects.Hole); l.EndOffset() != 3 || len(m) != 1 || m[0].From != 1 || m[0].To != 2 {
		t.Errorf("the log ends at %d and lacks %v", l.EndOffset(), m)
	}
}
