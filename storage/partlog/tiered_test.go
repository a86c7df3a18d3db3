package partlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dataDisk(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem()
	must(t, errors.Join(disk.MkdirAll("/data"), disk.SyncDir("/")))
	return disk
}

func tieredConfig() *Config {
	c := DefaultConfig()
	c.Tiered, c.LocalRetentionBytes, c.LocalRetentionMs = true, -1, 1000
	return &c
}

// tieredLog returns a log with the sealed segments 0, 10, 20 and 30, in the epochs 1 to 4. Producer 7 has a
// transaction from offset 10 on, which it aborts at offset 29.
func tieredLog(t *testing.T, fsys vfs.FS) *Log {
	l := mustOpen(t, testOptions(fsys, quietEnv(), tieredConfig()))
	add := func(epoch ids.LeaderEpoch, b []byte, origin Origin) {
		_, err := l.AppendAsLeader(b, epoch, origin, testNow, nil)
		must(t, err)
	}
	for epoch := ids.LeaderEpoch(1); epoch <= 4; epoch++ {
		switch epoch {
		case 2:
			add(epoch, makeBatch(10, testNow, 5, 1, batch.Options{Producer: &batch.Producer{ID: 7}, Transactional: true}), Client)
		case 3:
			add(epoch, makeBatch(9, testNow, 5, 1, batch.Options{}), Client)
			add(epoch, marker(7, 0, false), Coordinator)
		default:
			add(epoch, makeBatch(10, testNow, 5, 1, batch.Options{}), Client)
		}
		must(t, l.Roll())
	}
	l.SetHighWatermark(40)
	return l
}

func expire(t *testing.T, l *Log, copied ids.Offset) {
	t.Helper()
	l.SetDeletableEnd(copied, l.TruncationCount())
	_, err := l.ApplyRetention(testNow+2000, l.EndOffset())
	must(t, err)
}

func wantTiers(t *testing.T, l *Log, want string) {
	t.Helper()
	if got := fmt.Sprint(l.StartOffset(), l.LocalStartOffset(), l.EndOffset(), l.EpochHistory()); got != want {
		t.Fatalf("start, local start, end and epochs are %s, not %s", got, want)
	}
}

func TestLocalRetentionDeletesOnlyWhatIsCopiedAndDurable(t *testing.T) {
	l := tieredLog(t, dataDisk(t))
	expire(t, l, 25)
	wantTiers(t, l, "0 0 40 [{1 0} {2 10} {3 20} {4 30}]")
	must(t, l.Flush())
	expire(t, l, 25) // another replica has rolled at other offsets
	wantTiers(t, l, "0 20 40 [{1 0} {2 10} {3 20} {4 30}]")
	if _, err := l.Read(19, 100, 40, true); err != ErrRemote {
		t.Fatal(err)
	}
	_, err := l.AdvanceStartOffset(15)
	must(t, err)
	wantTiers(t, l, "15 20 40 [{2 15} {3 20} {4 30}]")
	if _, err := l.Read(14, 100, 40, true); err == ErrRemote || !errors.Is(err, ErrOffsetOutOfRange) {
		t.Fatal(err)
	}
	plain := DefaultConfig()
	l.SetConfig(&plain)
	wantTiers(t, l, "20 20 40 [{3 20} {4 30}]")
}

func TestExpiredActiveSegmentOfATieredLogIsSealedAndKept(t *testing.T) {
	l := mustOpen(t, testOptions(dataDisk(t), quietEnv(), tieredConfig()))
	_, err := l.AppendAsLeader(makeBatch(10, testNow, 5, 1, batch.Options{}), 1, Client, testNow, nil)
	must(t, err)
	expire(t, l, 0)
	infos, err := l.SegmentInfos()
	if must(t, err); len(infos) != 2 || infos[0].Next != 10 || infos[0].Active || !infos[1].Active {
		t.Fatalf("%+v", infos)
	}
	if timestamp, err := l.SegmentTimestamp(0); err != nil || timestamp != testNow {
		t.Fatal(timestamp, err)
	}
	if _, err := l.SegmentTimestamp(5); !errors.Is(err, ErrChanged) {
		t.Fatalf("a segment that does not exist: %v", err)
	}
}

func TestCopiedOffsetFromBeforeATruncationIsIgnored(t *testing.T) {
	l := tieredLog(t, dataDisk(t))
	before := l.TruncationCount()
	l.SetDeletableEnd(40, before)
	must(t, l.TruncateTo(10))
	_, err := l.AppendAsLeader(makeBatch(10, testNow, 5, 1, batch.Options{}), 9, Client, testNow, nil)
	must(t, errors.Join(err, l.Roll(), l.Flush()))
	l.SetDeletableEnd(40, before)
	_, err = l.ApplyRetention(testNow+2000, 20)
	must(t, err)
	wantTiers(t, l, "0 10 20 [{1 0} {9 10}]")
}

func TestTieredLogKeepsItsRemotePart(t *testing.T) {
	fsys := dataDisk(t)
	l := tieredLog(t, fsys)
	must(t, l.Flush())
	expire(t, l, 30)

	// After a power cut, the checkpoint may have a recovery point before the first segment.
	crashed := mustOpen(t, testOptions(fsys.CrashClone(0, rand.New(rand.NewPCG(1, 1))), quietEnv(), tieredConfig()))
	wantTiers(t, crashed, "0 30 40 [{1 0} {2 10} {3 20} {4 30}]")

	must(t, l.TruncateTo(15)) // after an unclean election
	wantTiers(t, l, "0 15 15 [{1 0} {2 10}]")
}

func TestFollowerContinuesAfterASealedSegment(t *testing.T) {
	for _, snapshotLost := range []bool{false, true} {
		fsys := dataDisk(t)
		leader := tieredLog(t, fsys)
		if snapshotLost {
			must(t, fsys.Remove(leader.dir.snapshotName(20)))
		}
		f, err := leader.OpenSealed(10)
		must(t, err)
		defer f.Close()
		history, err := epochs.Parse(f.Epochs)
		if must(t, err); f.TxnIndex != nil || leader.RecoveryPoint() < 20 || len(f.TimeIndex) == 0 {
			t.Fatalf("%+v, recovery point %d", f, leader.RecoveryPoint())
		}

		disk := dataDisk(t)
		follower := mustOpen(t, testOptions(disk, quietEnv(), tieredConfig()))
		if err := follower.RestartAfter(RemotePart{End: 20, Producers: f.Producers[1:]}); !errors.Is(err, producers.ErrSnapshot) {
			t.Fatal(err)
		}
		must(t, follower.RestartAfter(RemotePart{Start: 5, End: 20, Epochs: history.Entries(), Producers: f.Producers}))
		o := testOptions(disk.CrashClone(0, rand.New(rand.NewPCG(1, 1))), quietEnv(), tieredConfig())
		o.LogStartOffset = 5
		follower = mustOpen(t, o)
		wantTiers(t, follower, "5 20 20 [{1 5} {2 10}]")
		_, err = follower.AppendAsFollower(readAll(t, leader, 20, 1<<20), 4)
		must(t, err)
		if aborted, err := follower.AbortedTxns(nil, 10, 20); err != nil || fmt.Sprint(aborted) != "[{7 10}]" {
			t.Fatal(aborted, err)
		}

		next, err := leader.OpenSealed(20)
		must(t, err)
		defer next.Close()
		if txns, err := segment.ParseAbortedTxns("", next.TxnIndex); err != nil || len(txns) != 1 || txns[0].First != 10 {
			t.Fatal(txns, err)
		}
	}
}

// A roll at the recovery point writes a snapshot that no flush syncs.
func TestProducersOfRemoteRecordsSurviveAPowerCut(t *testing.T) {
	disk := dataDisk(t)
	l := mustOpen(t, testOptions(disk, quietEnv(), tieredConfig()))
	_, err := l.AppendAsLeader(makeBatch(10, testNow, 5, 1, batch.Options{Producer: &batch.Producer{ID: 7}}), 1, Client, testNow, nil)
	must(t, errors.Join(err, l.Flush(), l.Roll(), l.Flush()))
	expire(t, l, 10)

	crashed := mustOpen(t, testOptions(disk.CrashClone(0, rand.New(rand.NewPCG(1, 1))), quietEnv(), tieredConfig()))
	wantTiers(t, crashed, "0 10 10 [{1 0}]")
	if known, err := crashed.ActiveProducers(); err != nil || len(known) != 1 {
		t.Fatalf("the log knows the producers %v: %v", known, err)
	}
}

func TestSegmentInfosFollowTheLog(t *testing.T) {
	l := tieredLog(t, dataDisk(t))
	want := func(bounds string) {
		t.Helper()
		infos, err := l.SegmentInfos()
		must(t, err)
		got := ""
		for _, s := range infos {
			got += fmt.Sprintf("[%d,%d)", s.Base, s.Next)
		}
		if got != bounds || !infos[len(infos)-1].Active {
			t.Fatal(got, infos)
		}
	}
	want("[0,10)[10,20)[20,30)[30,40)[40,40)")
	must(t, l.Flush())
	expire(t, l, 10)
	want("[10,20)[20,30)[30,40)[40,40)")
	must(t, l.TruncateTo(29))
	must(t, l.Roll())
	want("[10,20)[20,29)[29,29)")
}

func TestProducersOfExpiredRecordsSurviveAPowerCut(t *testing.T) {
	disk, cfg := dataDisk(t), tieredConfig()
	cfg.Tiered, cfg.RetentionMs = false, 1
	l := mustOpen(t, testOptions(disk, quietEnv(), cfg))
	_, err := l.AppendAsLeader(makeBatch(10, testNow, 5, 1, batch.Options{Producer: &batch.Producer{ID: 7}}), 1, Client, testNow, nil)
	must(t, errors.Join(err, l.Flush()))
	if n, err := l.ApplyRetention(testNow+1000, 10); n != 1 || err != nil {
		t.Fatalf("%d segments have expired: %v", n, err)
	}
	crashed := mustOpen(t, testOptions(disk.CrashClone(0, rand.New(rand.NewPCG(1, 1))), quietEnv(), cfg))
	if known, err := crashed.ActiveProducers(); err != nil || len(known) != 1 || crashed.StartOffset() != 10 {
		t.Fatalf("the log begins at %d, and knows the producers %v: %v", crashed.StartOffset(), known, err)
	}
}

func TestFullDiskOnlyDelaysARestartAfterRemoteStorage(t *testing.T) {
	disk := vfs.NewFaulty(dataDisk(t))
	l := mustOpen(t, testOptions(disk, quietEnv(), tieredConfig()))
	_, err := l.AppendAsLeader(makeBatch(10, testNow, 5, 1, batch.Options{}), 1, Client, testNow, nil)
	must(t, err)
	remote := RemotePart{Start: 0, End: 50, Epochs: l.EpochHistory(), Producers: producers.EncodeInfo([]producers.Info{{ProducerID: 7, TxnFirst: 40, Timestamp: testNow}})}
	disk.Set(vfs.Fault{Op: vfs.OpWrite, Name: ".snapshot", Err: syscall.ENOSPC})
	if err := l.RestartAfter(remote); !errors.Is(err, ErrDiskFull) {
		t.Fatalf("on a full disk: %v", err)
	}
	wantTiers(t, l, "0 0 10 [{1 0}]")
	disk.Set()
	must(t, l.RestartAfter(remote))
	wantTiers(t, l, "0 50 50 [{1 0}]")
	if known, err := l.ActiveProducers(); err != nil || len(known) != 1 {
		t.Fatalf("the log knows the producers %v: %v", known, err)
	}
}
