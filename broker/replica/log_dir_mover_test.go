package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// dirA and dirB are the ids of the directories /a and /b.
var dirA, dirB = ids.DirectoryID{1: 1, 15: 201}, ids.DirectoryID{1: 1, 15: 202}

// jbod returns a test environment with two log directories. The listener l receives what the broker
// reports to the controller.
func jbod(t *testing.T, l *listener) *world {
	w := &world{t: t, fs: vfs.NewMem(), img: image.Empty()}
	for path, id := range map[string]ids.DirectoryID{"/a": dirA, "/b": dirB} {
		if err := errors.Join(w.fs.MkdirAll(path),
			logdir.WriteMeta(w.fs, path, logdir.MetaProperties{Version: 1, ClusterID: "c", NodeID: 1, HasNodeID: true, DirectoryID: id})); err != nil {
			t.Fatal(err)
		}
	}
	w.openJBOD(l)
	return w
}

func (w *world) openJBOD(l *listener) {
	w.t.Helper()
	clock := func() int64 { return 1_700_000_000_000 }
	env := &partlog.Env{Clock: clock, ProducerExpirationMs: 1 << 40, MaxTxnTimeoutMs: 900000, Random: func(int64) int64 { return 0 }}
	var err error
	if w.logs, err = logdir.Open(logdir.Options{FS: w.fs, Dirs: []string{"/a", "/b"}, Env: env, ClusterID: "c", NodeID: 1}); err != nil {
		w.t.Fatal(err)
	}
	values, _ := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker", "gregor.fsync.enable": "false"})
	l.dirs, l.alters = make(chan *kmsg.AssignReplicasToDirsRequest, 10), make(chan *kmsg.AlterPartitionRequest, 10)
	m := New(Options{Node: 1, FS: w.fs, Logs: w.logs, Clock: clock, Broker: values, Controller: l,
		BrokerEpoch: func() int64 { return 7 }})
	w.m = m
	m.workers.Schedule(m.reporter.run)
	w.t.Cleanup(m.Close)
	if w.n > 0 { // restart with the metadata of the previous process
		w.m.Apply(replayed(w.t, w.img), w.img)
	} else {
		w.apply(&records.FeatureLevelRecord{Name: image.MetadataVersionFeature, FeatureLevel: int16(image.LatestMetadataVersion)},
			&records.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: 7, LogDirs: []ids.DirectoryID{dirA, dirB}})
	}
	m.MarkStrays()
}

// replayed returns a delta that creates the topics of an image.
func replayed(t *testing.T, img *image.Image) *image.Delta {
	d := image.NewDelta(image.Empty())
	img.Topics.Each(func(topic *image.Topic) bool {
		if err := d.Replay(&records.TopicRecord{Name: topic.Name, TopicID: topic.ID}); err != nil {
			t.Fatal(err)
		}
		for i, p := range topic.Partitions {
			if err := d.Replay(&records.PartitionRecord{PartitionID: int32(i), TopicID: topic.ID, Replicas: p.Replicas, ISR: p.ISR, Leader: p.Leader,
				LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Directories: p.Directories}); err != nil {
				t.Fatal(err)
			}
		}
		return true
	})
	d.Apply(image.Provenance{})
	return d
}

// agree sets the directory of partition 0 in the metadata, as the controller does after a broker has
// reported the directory.
func (w *world) agree(topic string, dir ids.DirectoryID) {
	w.apply(&records.PartitionChangeRecord{TopicID: idOf(topic, 1), Leader: -2, LeaderRecoveryState: -1, Directories: []ids.DirectoryID{dir}})
}

func numbered(n int) []byte {
	b := batch.NewBuilder(batch.Options{})
	b.Append(1_700_000_000_000, nil, binary.BigEndian.AppendUint64(nil, uint64(n)), nil)
	v, err := b.Bytes()
	if err != nil {
		panic(err)
	}
	return v
}

// numbers returns the numbers that the records of a partition contain, in the order of the log.
func (w *world) numbers(p ids.TopicPartition) (out []int) {
	w.t.Helper()
	for from := ids.Offset(0); ; {
		res, err := w.m.Read(p, ReadOptions{From: from, MaxBytes: 1 << 16, MinOneBatch: true, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch})
		if err != nil {
			w.t.Fatal(err)
		}
		buf := make([]byte, res.Slice.Len)
		if len(buf) > 0 {
			if _, err := res.Slice.ReadAt(buf, 0); err != nil {
				w.t.Fatal(err)
			}
		}
		res.Slice.Release()
		if len(buf) == 0 {
			return out
		}
		for rest := buf; len(rest) > 0; {
			v, tail, err := batch.Next(rest)
			if err != nil {
				w.t.Fatal(err)
			}
			it, err := v.Iterate(1 << 20)
			if err != nil {
				w.t.Fatal(err)
			}
			var r batch.Record
			for it.Next(&r) {
				out = append(out, int(binary.BigEndian.Uint64(r.Value)))
			}
			it.Release()
			rest, from = tail, v.NextOffset()
		}
	}
}

func counted(n int) (out []int) {
	for i := range n {
		out = append(out, i)
	}
	return out
}

func (w *world) send(p ids.TopicPartition, n int) {
	w.m.Append(p, numbered(n), all, func(r AppendResult) {
		if r.Err != nil {
			w.t.Errorf("record %d: %v", n, r.Err)
		}
	})
}

// shown returns the result of DescribeLogDirs. Each line has the directory, the partition, its lag,
// and whether the log is a future replica.
func (w *world) shown() (out []string) {
	for _, d := range w.m.LogDirs(nil) {
		for _, p := range d.Partitions {
			out = append(out, fmt.Sprint(d.Path, " ", p.TP, " ", p.Lag, " ", p.Future))
		}
	}
	return out
}

func TestMoveWhileWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := jbod(t, l)
		w.create("t", 1, 1, 1)
		w.send(tp("t", 0), 0)
		if got := <-l.dirs; got.Directories[0].ID != dirA {
			t.Fatal(got)
		}
		w.agree("t", dirA)
		n := 1
		var writer sync.WaitGroup
		stop := make(chan struct{})
		writer.Go(func() {
			for ; ; n++ {
				select {
				case <-stop:
					return
				default:
					w.send(tp("t", 0), n)
				}
				time.Sleep(time.Millisecond)
			}
		})
		time.Sleep(50 * time.Millisecond)
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); err != nil {
			t.Fatal(err)
		}
		if got := <-l.dirs; len(got.Directories) != 1 || got.Directories[0].ID != dirB {
			t.Fatalf("reported %+v", got)
		}
		time.Sleep(50 * time.Millisecond)
		if got := w.shown(); len(got) != 2 || got[0] != "/a t-0 0 false" {
			t.Fatalf("before the controller agreed: %v", got)
		}
		w.agree("t", dirB)
		time.Sleep(50 * time.Millisecond)
		close(stop)
		writer.Wait()
		synctest.Wait()
		if got := w.shown(); !slices.Equal(got, []string{"/b t-0 0 false"}) {
			t.Fatal(got)
		}
		if got := w.numbers(tp("t", 0)); !slices.Equal(got, counted(n)) || n < 100 {
			t.Fatalf("%d of %d records: %v", len(got), n, got)
		}
		if w.pending() != 0 || len(l.dirs) != 0 {
			t.Fatal("reported more than once", w.pending(), len(l.dirs))
		}
	})
}

// moving returns a test environment in which partition 0 of t, with one record, moves from /a to /b. The broker has
// copied the record and reported /b to the controller, which has not agreed yet.
func moving(t *testing.T, l *listener) *world {
	t.Helper()
	w := jbod(t, l)
	w.create("t", 1, 1, 1)
	w.send(tp("t", 0), 0)
	<-l.dirs
	w.agree("t", dirA)
	if err := w.m.AlterLogDir(tp("t", 0), "/b"); err != nil {
		t.Fatal(err)
	}
	if got := <-l.dirs; got.Directories[0].ID != dirB {
		t.Fatal(got)
	}
	return w
}

// The copy of a moving partition has no segments that the partition no longer has.
func TestRetentionDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := jbod(t, &listener{})
		w.create("t", 1, 1, 1)
		w.alter("t", "internal.segment.bytes", "200")
		for i := range 10 {
			w.send(tp("t", 0), i)
		}
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); err != nil {
			t.Fatal(err)
		}
		p := mustGet(t, w.m)
		copied := func() *partlog.Log {
			w.m.mover.enqueue(p)
			time.Sleep(time.Minute)
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.move.log
		}
		if l := copied(); l.Segments() < 4 || l.EndOffset() != 10 {
			t.Fatalf("%d segments, end %d", l.Segments(), l.EndOffset())
		}
		// If the log began before the copy after a crash, the move would start from zero.
		if _, err := p.log.Load().AdvanceStartOffset(5); err != nil { // as a follower does
			t.Fatal(err)
		}
		copied()
		if saved, err := vfs.ReadFile(w.fs, "/a/log-start-offset-checkpoint", 1000); !strings.Contains(string(saved), "t 0 5") {
			t.Errorf("the log start offset was not saved before that of the copy: %q, %v", saved, err)
		}
		if _, err := p.DeleteRecords(9, nil); err != nil {
			t.Fatal(err)
		}
		if l := copied(); l.Segments() != 1 || l.StartOffset() != 9 || l.EndOffset() != 10 {
			t.Fatalf("%d segments with the offsets [%d, %d) after the deletion", l.Segments(), l.StartOffset(), l.EndOffset())
		}
		if _, err := p.DeleteRecords(ids.NoOffset, nil); err != nil {
			t.Fatal(err)
		}
		copied()
		w.send(tp("t", 0), 10)
		w.agree("t", dirB)
		time.Sleep(time.Minute)
		if got := w.shown(); !slices.Equal(got, []string{"/b t-0 0 false"}) {
			t.Fatal(got)
		}
		if l := p.log.Load(); l.StartOffset() != 10 || l.EndOffset() != 11 {
			t.Fatalf("the log has the offsets [%d, %d) after the move", l.StartOffset(), l.EndOffset())
		}
	})
}

func TestMoveIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := moving(t, l)
		if err := w.m.AlterLogDir(tp("t", 0), "/a"); err != nil {
			t.Fatal(err)
		}
		w.agree("t", dirB) // the controller still records /b, which was reported before the move was cancelled
		if got := <-l.dirs; got.Directories[0].ID != dirA {
			t.Fatal("the old directory was not reported again", got)
		}
		w.agree("t", dirA)
		synctest.Wait()
		if got := w.shown(); !slices.Equal(got, []string{"/a t-0 0 false"}) || w.pending() != 0 {
			t.Fatal(got, w.pending())
		}
		w.send(tp("t", 0), 1)
		if got := w.numbers(tp("t", 0)); !slices.Equal(got, counted(2)) {
			t.Fatal(got)
		}
	})
}

func TestMoveResumesAfterAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := jbod(t, l)
		w.create("t", 1, 1, 1)
		for i := range 10 {
			w.send(tp("t", 0), i)
		}
		<-l.dirs
		w.agree("t", dirA)
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); err != nil {
			t.Fatal(err)
		}
		<-l.dirs
		for i := 10; i < 15; i++ { // the copy does not contain these records yet
			w.send(tp("t", 0), i)
		}
		w.logs.CloseUnclean()
		w.img = func() *image.Image { // the controller had recorded the new directory before the broker was killed
			d := image.NewDelta(w.img)
			if err := d.Replay(&records.PartitionChangeRecord{TopicID: idOf("t", 1), Leader: -2, LeaderRecoveryState: -1, Directories: []ids.DirectoryID{dirB}}); err != nil {
				t.Fatal(err)
			}
			return d.Apply(image.Provenance{})
		}()
		w.openJBOD(l)
		synctest.Wait()
		if got := w.shown(); !slices.Equal(got, []string{"/b t-0 0 false"}) {
			t.Fatal(got)
		}
		if got := w.numbers(tp("t", 0)); !slices.Equal(got, counted(15)) {
			t.Fatal(got)
		}
	})
}

func TestAlterLogDirRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := jbod(t, &listener{})
		w.create("t", 1, 1, 1)
		long := string(slices.Repeat([]byte("x"), 240))
		w.create(long, 1, 1, 1)
		for _, c := range []struct {
			p    ids.TopicPartition
			path string
			want error
		}{
			{tp(long, 0), "/nowhere", ErrNameTooLong},
			{tp("t", 0), "/nowhere", logdir.ErrUnknownDir},
			{tp("u", 0), "/a", ErrUnknownPartition},
			{tp("t", 1), "/a", ErrUnknownPartition},
			{tp("t", 0), "/a", nil},
		} {
			if err := w.m.AlterLogDir(c.p, c.path); !errors.Is(err, c.want) {
				t.Errorf("%v to %s: %v, want %v", c.p, c.path, err, c.want)
			}
		}
		w.logs.Cordon([]string{"/b"})
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); !errors.Is(err, logdir.ErrCordoned) {
			t.Error(err)
		}
		w.logs.Cordon(nil)
		w.create("u", 1, 1, 1)
		w.send(tp("u", 0), 0)
		if got := w.shown(); !slices.Contains(got, "/a u-0 0 false") {
			t.Error("the directory chosen before the creation was ignored:", got)
		}
		d, _ := w.logs.DirByID(dirB)
		w.logs.FailDir(d, errors.New("EIO"))
		w.m.DirectoryFailed(dirB)
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); !errors.Is(err, logdir.ErrOffline) {
			t.Error(err)
		}
	})
}

// When a directory fails, only the partitions in this directory go offline.
func TestDirectoryFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := jbod(t, &listener{})
		w.create("t", 1, 4, 1)
		for i := range int32(4) {
			w.send(tp("t", i), 0)
		}
		lies := map[int32]string{}
		for _, d := range w.m.LogDirs(nil) {
			for _, p := range d.Partitions {
				lies[p.TP.Partition] = d.Path
			}
		}
		// The ISR gets a second replica that never fetches, so an append with acks=all waits.
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("t", 1), PartitionID: 1, Leader: -2, LeaderRecoveryState: -1,
			Replicas: []ids.NodeID{1, 2}, ISR: []ids.NodeID{1, 2}, Directories: []ids.DirectoryID{dirB, ids.UnassignedDir}})
		var waits error
		w.m.Append(tp("t", 1), numbered(1), all, func(r AppendResult) { waits = r.Err })
		d, _ := w.logs.DirByID(dirB)
		w.logs.FailDir(d, errors.New("EIO"))
		w.m.DirectoryFailed(dirB)
		if lies[1] != "/b" || !errors.Is(waits, ErrOffline) {
			t.Fatal("the waiting append did not fail", lies, waits)
		}
		w.lead("t", 1, ids.NoNode) // the controller has removed the leader, but only of partition 0
		for i := range int32(4) {
			r, _ := w.append(tp("t", i), 1, all)
			_, rerr := w.m.Read(tp("t", i), ReadOptions{MaxBytes: 100, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch})
			_, _, lerr := w.m.ListOffset(tp("t", i), Latest, Uncommitted, ids.NoEpoch)
			var want error
			switch {
			case lies[i] == "/b":
				want = ErrOffline
			case i == 0:
				want = ErrNotLeader
			}
			if !errors.Is(r.Err, want) || !errors.Is(rerr, want) || !errors.Is(lerr, want) {
				t.Errorf("partition %d in %s: append %v, read %v, list %v; want %v", i, lies[i], r.Err, rerr, lerr, want)
			}
		}
		dirs := w.m.LogDirs(nil)
		if len(dirs) != 2 || dirs[0].Offline || !dirs[1].Offline || dirs[1].Total != -1 || len(dirs[1].Partitions) != 0 {
			t.Errorf("%+v", dirs)
		}
	})
}

// The controller removes the replicas of a failed directory from the ISR. If the metadata does not name this
// directory for a partition, the broker must report it.
func TestFailedDirectoryIsReported(t *testing.T) {
	for name, prepare := range map[string]func(t *testing.T, l *listener) *world{
		"before the first report was recorded": func(t *testing.T, l *listener) *world {
			w := jbod(t, l)
			w.create("t", 1, 1, 1)
			w.send(tp("t", 0), 0)
			<-l.dirs
			return w
		},
		"after the new directory of a move was recorded": func(t *testing.T, l *listener) *world {
			w := moving(t, l)
			p := mustGet(t, w.m)
			p.mu.Lock()
			p.move.halted = true // so that the logs are not swapped
			p.mu.Unlock()
			w.agree("t", dirB)
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &listener{}
				w := prepare(t, l)
				d, _ := w.logs.DirByID(dirA)
				w.logs.FailDir(d, errors.New("EIO"))
				w.m.DirectoryFailed(dirA)
				synctest.Wait()
				if len(l.dirs) == 0 {
					t.Fatal("the failed directory was not reported")
				}
				for len(l.dirs) > 0 { // the end of the move also queues the partition, so the report may be repeated
					if got := <-l.dirs; got.Directories[0].ID != dirA {
						t.Fatal("another directory was reported", got)
					}
				}
				w.agree("t", dirA)
				synctest.Wait()
				if w.pending() != 0 || len(l.dirs) != 0 {
					t.Error("reported again what the metadata contains")
				}
			})
		})
	}
}

// numberedAt returns the same batch as numbered, encoded as a leader sends it.
func numberedAt(offset ids.Offset, epoch ids.LeaderEpoch, n int) []byte {
	v := batch.View(numbered(n))
	v.SetBaseOffset(offset)
	v.SetLeaderEpoch(epoch)
	return v
}

// While a follower moves to another directory, a new leader replaces its last records by records of an earlier
// epoch. The copy must not keep the replaced records, although the log has become longer than the copy.
func TestMoveWhileTheLogIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &listener{}
		w := jbod(t, l)
		w.create("t", 1, 1, 1)
		w.lead("t", 1, 2, 2)
		p := mustGet(t, w.m)
		replicate := func(offset ids.Offset, epoch ids.LeaderEpoch, n int) {
			t.Helper()
			if _, err := (&Following{Partition: p, Epoch: p.Leader().Epoch}).Replicate(numberedAt(offset, epoch, n), 0, 0, 0); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 4 {
			replicate(ids.Offset(i), ids.LeaderEpoch(i/2), i)
		}
		<-l.dirs
		w.agree("t", dirA)
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); err != nil {
			t.Fatal(err)
		}
		<-l.dirs // the copy has all four records
		w.lead("t", 1, 3, 3)
		if _, err := (&Following{Partition: p, Epoch: p.Leader().Epoch}).TruncateToLeader(ids.OffsetAndEpoch{Offset: 5, Epoch: 0}); err != nil {
			t.Fatal(err)
		}
		for i := 2; i < 5; i++ {
			replicate(ids.Offset(i), 0, 10+i)
		}
		replicate(5, 2, 15)
		w.agree("t", dirB)
		synctest.Wait()
		if got := w.shown(); !slices.Equal(got, []string{"/b t-0 0 false"}) {
			t.Fatal(got)
		}
		w.lead("t", 1, 1, 1)
		if got := w.numbers(tp("t", 0)); !slices.Equal(got, []int{0, 1, 12, 13, 14, 15}) {
			t.Fatalf("records %v after the move", got)
		}
	})
}

// duringRead is a file system that runs a function when a file is read.
type duringRead struct {
	vfs.FS
	run func()
}

type fileDuringRead struct {
	vfs.File
	fs *duringRead
}

func (d *duringRead) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag)
	return &fileDuringRead{f, d}, err
}

func (f *fileDuringRead) ReadAt(b []byte, off int64) (int, error) {
	if run := f.fs.run; run != nil {
		f.fs.run = nil
		run()
	}
	return f.File.ReadAt(b, off)
}

// The log changes while the mover reads a batch. The copy must equal the log in the end.
func TestLogChangesWhileItIsCopied(t *testing.T) {
	for name, change := range map[string]func(l *partlog.Log) error{
		"another leader's records": func(l *partlog.Log) error {
			err := l.TruncateTo(2)
			for i := ids.Offset(2); i < 6; i++ {
				_, e := l.AppendAsFollower(numberedAt(i, 0, int(10+i)), 9)
				err = errors.Join(err, e)
			}
			return err
		},
		"a later start": func(l *partlog.Log) error {
			err := l.TruncateFullyAndStartAt(20)
			_, e := l.AppendAsFollower(numberedAt(20, 1, 20), 9)
			return errors.Join(err, e)
		},
		"an earlier start": func(l *partlog.Log) error {
			err := l.TruncateFullyAndStartAt(0)
			for i := range ids.Offset(6) {
				_, e := l.AppendAsFollower(numberedAt(i, 0, int(i)), 9)
				err = errors.Join(err, e)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &duringRead{FS: vfs.NewMem()}
			source, dst := twoLogs(t, disk)
			if err := source.TruncateFullyAndStartAt(1); err != nil {
				t.Fatal(err)
			}
			for i := ids.Offset(1); i < 4; i++ {
				if _, err := source.AppendAsFollower(numberedAt(i, ids.LeaderEpoch(i/2), int(i)), 9); err != nil {
					t.Fatal(err)
				}
			}
			v := newMover(&Manager{opts: Options{Logs: &logdir.Set{}, Clock: func() int64 { return 1 }}})
			for steps, reached := 0, false; !reached; steps++ {
				if steps == 2 { // the copy has two of three records
					disk.run = func() {
						if err := change(source); err != nil {
							t.Error(err)
						}
					}
				}
				var err error
				if _, reached, err = v.copy(source, dst, 1); err != nil || steps == 20 {
					t.Fatalf("step %d: %v", steps, err)
				}
			}
			if want, got := contents(t, source), contents(t, dst); disk.run != nil || source.StartOffset() != dst.StartOffset() || !bytes.Equal(got, want) {
				t.Errorf("the copy has %d bytes from offset %d, the log %d bytes from offset %d", len(got), dst.StartOffset(), len(want), source.StartOffset())
			}
		})
	}
}

// TestCopyUnderRandomElections: a follower copies random parts of the logs of many leaders, and sometimes deletes
// all records. The mover copies it at the same time. In the end the copy has the same batches.
func TestCopyUnderRandomElections(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		disk := &duringRead{FS: vfs.NewMem()}
		source, dst := twoLogs(t, disk)
		leaders := [][]ids.LeaderEpoch{nil} // the epochs of the records in the log of each leader
		follow := func() {
			disk.run = nil
			if r.IntN(2) == 0 { // a new leader, which may lack records of earlier leaders
				old := leaders[r.IntN(len(leaders))]
				log := slices.Clone(old[:r.IntN(len(old)+1)])
				leaders = append(leaders, append(log, slices.Repeat([]ids.LeaderEpoch{ids.LeaderEpoch(len(leaders))}, r.IntN(6))...))
			}
			leader := leaders[r.IntN(len(leaders))]
			common := ids.Offset(0)
			for common < min(source.EndOffset(), ids.Offset(len(leader))) {
				if e, _ := source.EpochForOffset(common); common >= source.StartOffset() && e != leader[common] {
					break
				}
				common++
			}
			if err := source.TruncateTo(common); err != nil {
				t.Fatal(err)
			}
			for at := source.EndOffset(); int(at) < len(leader) && r.IntN(8) > 0; at++ {
				if _, err := source.AppendAsFollower(numberedAt(at, leader[at], int(leader[at])), 1000); err != nil {
					t.Fatal(err)
				}
			}
			if r.IntN(4) == 0 {
				_, err := source.AdvanceStartOffset(source.EndOffset())
				if _, e := source.ApplyRetention(1, source.EndOffset()); err != nil || e != nil {
					t.Fatal(err, e)
				}
			}
		}
		v := newMover(&Manager{opts: Options{Logs: &logdir.Set{}, Clock: func() int64 { return 1 }}})
		for steps, reached := 0, false; steps <= 60 || !reached; steps++ {
			switch {
			case steps >= 60:
			case r.IntN(4) == 0:
				follow()
			case r.IntN(4) == 0:
				disk.run = follow
			}
			var err error
			if _, reached, err = v.copy(source, dst, 1+r.IntN(400)); err != nil || steps == 200 {
				t.Fatalf("seed %d, step %d: %v", seed, steps, err)
			}
			if steps >= 59 {
				disk.run = nil
			}
		}
		if want, got := contents(t, source), contents(t, dst); source.StartOffset() != dst.StartOffset() || !bytes.Equal(got, want) {
			t.Fatalf("seed %d: the copy has the offsets [%d, %d), the log [%d, %d)", seed, dst.StartOffset(), dst.EndOffset(), source.StartOffset(), source.EndOffset())
		}
	}
}

// twoLogs returns two empty logs of the same partition.
func twoLogs(t *testing.T, disk vfs.FS) (source, dst *partlog.Log) {
	t.Helper()
	cfg, env := partlog.DefaultConfig(), &partlog.Env{Clock: func() int64 { return 1 }}
	var logs []*partlog.Log
	for _, dir := range []string{"/a/t-0", "/b/t-0"} {
		l, err := partlog.Open(partlog.Options{FS: disk, Dir: dir, TP: tp("t", 0), Config: &cfg, Env: env})
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	return logs[0], logs[1]
}

// contents returns the batches of a log.
func contents(t *testing.T, l *partlog.Log) (out []byte) {
	t.Helper()
	for from := l.StartOffset(); from < l.EndOffset(); {
		s, err := l.Read(from, 1<<20, l.EndOffset(), true)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, s.Len)
		if _, err := s.ReadAt(b, 0); err != nil {
			t.Fatal(err)
		}
		s.Release()
		out, from = append(out, b...), s.End
	}
	return out
}

// A change of the configuration during a move also applies to the copy. A move that has stopped, because
// records are damaged, continues after the same command.
func TestMoveContinuesAndKeepsTheConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := moving(t, &listener{})
		p := mustGet(t, w.m)
		p.mu.Lock()
		p.move.halted = true
		p.mu.Unlock()
		w.alter("t", "retention.ms", "5000")
		w.agree("t", dirB)
		synctest.Wait()
		if got := w.shown(); len(got) != 2 {
			t.Fatalf("the move has not stopped: %v", got)
		}
		if err := w.m.AlterLogDir(tp("t", 0), "/b"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := w.shown(); !slices.Equal(got, []string{"/b t-0 0 false"}) {
			t.Fatal(got)
		}
		if ms := p.log.Load().Config().RetentionMs; ms != 5000 {
			t.Errorf("retention.ms is %d after the move", ms)
		}
	})
}
