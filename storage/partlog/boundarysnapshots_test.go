package partlog

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// afterKill opens a log again as after a kill, with a checkpoint that is older than all segments.
func afterKill(t *testing.T, l *Log) *Log {
	must(t, l.Close(false))
	return mustOpen(t, testOptions(l.dir.FS, quietEnv(), tieredConfig()))
}

func TestAbortOfRemoteRecordsSurvivesTwoCrashes(t *testing.T) {
	for name, between := range map[string]func(*testing.T, *Log){
		"retention comes first": func(t *testing.T, l *Log) {
			must(t, errors.Join(l.Flush(), l.producers.dropSnapshots(func(ids.Offset) bool { return true })))
		},
		"the producers are loaded first": func(t *testing.T, l *Log) {
			_, err := l.ActiveProducers()
			if must(t, err); fmt.Sprint(l.producers.snapshots) != "[10 20 30 40]" {
				t.Errorf("retention would have to read the segments again, because the snapshots are %v", l.producers.snapshots)
			}
		},
		"the snapshot is torn": func(t *testing.T, l *Log) {
			_, err := l.ActiveProducers()
			must(t, errors.Join(err, writeFile(l.dir.FS, l.dir.snapshotName(20), []byte{0}, true)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := afterKill(t, tieredLog(t, dataDisk(t)))
			between(t, l)
			must(t, l.Flush())
			expire(t, l, 20)
			must(t, l.TruncateTo(29)) // the second crash comes before the marker
			l = afterKill(t, l)
			_, err := l.AppendAsLeader(marker(7, 0, false), 5, Coordinator, testNow, nil)
			must(t, errors.Join(err, l.Roll()))
			if aborted, err := l.AbortedTxns(nil, 10, 20); err != nil || fmt.Sprint(l.LocalStartOffset(), aborted) != "20 [{7 10}]" {
				t.Errorf("the aborted transactions are %v: %v", aborted, err)
			}
			f, err := l.OpenSealed(20)
			must(t, err)
			defer f.Close()
			if txns, err := segment.ParseAbortedTxns("", f.TxnIndex); err != nil || len(txns) != 1 || txns[0].First != 10 {
				t.Errorf("the store would get the aborted transactions %v: %v", txns, err)
			}
		})
	}
}

func TestFullDiskKeepsOnlyTheSegmentsOfAnOpenTransaction(t *testing.T) {
	disk := vfs.NewFaulty(dataDisk(t))
	l := afterKill(t, tieredLog(t, disk))
	disk.Set(vfs.Fault{Op: vfs.OpWrite, Name: ".snapshot", Err: syscall.ENOSPC})
	must(t, l.Flush())
	for _, c := range []struct{ copied, start ids.Offset }{{20, 0}, {30, 30}} {
		l.SetDeletableEnd(c.copied, l.TruncationCount())
		if _, err := l.ApplyRetention(testNow+2000, 40); l.LocalStartOffset() != c.start || errors.Is(err, ErrDiskFull) != (c.start == 0) {
			t.Fatalf("with copies up to %d, the local start is %d: %v", c.copied, l.LocalStartOffset(), err)
		}
	}
}
