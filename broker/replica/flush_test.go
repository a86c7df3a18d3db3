package replica

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncGate counts the syncs of files and directories. While `held` is set, each sync of records in the directory `dir`
// waits for its result from the channel `results`.
type syncGate struct {
	vfs.FS
	dir            string
	held           atomic.Bool
	noDescriptors  atomic.Bool // directories cannot be opened for a sync
	results        chan error
	syncs, waiting atomic.Int32
}

type gatedFile struct {
	vfs.File
	g *syncGate
}

func (g *syncGate) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := g.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return gatedFile{f, g}, nil
}

func (g *syncGate) SyncDir(name string) error {
	if g.noDescriptors.Load() {
		return syscall.EMFILE
	}
	g.syncs.Add(1)
	return g.FS.SyncDir(name)
}

func (f gatedFile) Sync() error {
	g := f.g
	hasRecords := strings.HasSuffix(f.Name(), ".log") || strings.Contains(f.Name(), "/gregor-journal.")
	if g.syncs.Add(1); g.held.Load() && strings.HasPrefix(f.Name(), g.dir) && hasRecords {
		g.waiting.Add(1)
		defer g.waiting.Add(-1)
		if err := <-g.results; err != nil {
			return err
		}
	}
	return f.File.Sync()
}

// end lets one waiting sync return, and waits for its effects.
func (g *syncGate) end(err error) {
	g.results <- err
	synctest.Wait()
}

// gate puts a syncGate before the file system. The caller must open the logs again.
func (w *world) gate(dir string) *syncGate {
	if err := w.logs.Close(1, nil); err != nil {
		w.t.Fatal(err)
	}
	g := &syncGate{FS: w.fs, dir: dir, results: make(chan error)}
	w.fs = g
	w.t.Cleanup(func() { close(g.results) })
	return g
}

// flushedTopic returns a broker with the topic t, which has flush.messages=1.
func flushedTopic(t *testing.T, partitions int, isr ...ids.NodeID) (*world, *syncGate) {
	w := newWorld(t)
	g := w.gate("/data/")
	w.open()
	w.create("t", 1, partitions, isr...)
	w.flushEachRecord()
	return w, g
}

func (w *world) flushEachRecord() {
	w.apply(&records.ConfigRecord{ResourceType: int8(kmsg.ConfigResourceTypeTopic), ResourceName: "t", Name: "flush.messages", Value: kmsg.StringPtr("1")})
}

// answers counts the results of appends.
type answers struct{ ok, failed atomic.Int32 }

// send appends a record to a partition of the topic t, and waits until nothing more happens.
func (a *answers) send(w *world, partition int32, acks int16) {
	o := all
	o.Acks = acks
	w.m.Append(tp("t", partition), oneBatch(1), o, func(r AppendResult) {
		if r.Err == nil {
			a.ok.Add(1)
		} else {
			a.failed.Add(1)
		}
	})
	synctest.Wait()
}

// fetchAs2 reads partition 0 as broker 2, and returns the offset after the records.
func (w *world) fetchAs2(from ids.Offset) ids.Offset {
	res, err := w.m.Read(tp("t", 0), ReadOptions{From: from, MaxBytes: 1 << 20, Isolation: LogEnd, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch,
		Follower: &FollowerFetch{ID: 2, FirstRead: true, BrokerEpoch: -1}, Wakes: &Wakes{}})
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Slice.Release()
	return max(from, res.Slice.End)
}

// The appends during a flush share the next one, which syncs one file. The follower gets them meanwhile, but producers
// and consumers wait. With acks=all, a flush begins only when the follower has the records of the previous one.
func TestAppendsShareAFlush(t *testing.T) {
	for acks, answered := range map[int16][]int32{1: {1, 2, 51}, -1: {1, 51}} { // after 0, 1 and 2 flushes
		synctest.Test(t, func(t *testing.T) {
			w, g := flushedTopic(t, 1, 1, 2)
			var got answers
			got.send(w, 0, acks) // the first flush also syncs the new names
			g.syncs.Store(0)
			g.held.Store(true)
			for range 50 {
				got.send(w, 0, acks)
			}
			if end := w.fetchAs2(w.fetchAs2(0)); end != 51 {
				t.Errorf("before the flush has ended, the follower gets %d records", end)
			}
			synctest.Wait()
			for flushes, want := range answered {
				if flushes > 0 {
					g.end(nil)
				}
				if ok, hw := got.ok.Load(), mustGet(t, w.m).HighWatermark(); ok != want || hw != ids.Offset(want) {
					t.Errorf("acks=%d, after %d flushes: %d answers and high watermark %d, want %d", acks, flushes, ok, hw, want)
				}
			}
			if n := g.syncs.Load(); int(n) != len(answered)-1 {
				t.Errorf("acks=%d: %d syncs for 50 appends", acks, n)
			}
		})
	}
}

func TestNothingIsAcknowledgedAfterAFailedFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := flushedTopic(t, 1, 1)
		g.held.Store(true)
		var got answers
		got.send(w, 0, 1)
		got.send(w, 0, -1)
		g.end(syscall.EIO)
		got.send(w, 0, 1)
		if hw := mustGet(t, w.m).HighWatermark(); got.ok.Load() != 0 || got.failed.Load() != 3 || hw != 0 || len(w.logs.OnlineDirs()) != 0 {
			t.Errorf("%d acknowledged, %d refused, high watermark %d, %d directories online", got.ok.Load(), got.failed.Load(), hw, len(w.logs.OnlineDirs()))
		}
	})
}

// A follower that is elected before its flush commits the records only after a flush.
func TestNewLeaderFlushesWhatItHasCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := flushedTopic(t, 1, 2, 1)
		p := mustGet(t, w.m)
		if _, err := (&Following{Partition: p, Epoch: 0}).Replicate(batchAt(0), 0, 0, 0); err != nil {
			t.Fatal(err)
		}
		g.held.Store(true)
		w.lead("t", 1, 1, 1)
		synctest.Wait()
		before := p.HighWatermark()
		if g.end(nil); before != 0 || p.HighWatermark() != 1 {
			t.Errorf("high watermark %d before the flush, and %d after it", before, p.HighWatermark())
		}
	})
}

func TestFlushesDoNotWaitForAnotherDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := jbod(t, &listener{})
		g := w.gate("/a/")
		w.openJBOD(&listener{failing: slices.Repeat([]error{errors.New("no controller")}, 1000)})
		defer func() {
			for g.held.Store(false); g.waiting.Load() > 0; {
				g.end(nil)
			}
		}()
		const each = disks.MaxParallelFlushes + 2
		w.create("t", 1, 2*each, 1)
		w.flushEachRecord()
		g.held.Store(true)
		var got answers
		for i := range int32(2 * each) {
			got.send(w, i, -1)
		}
		if got.ok.Load() != each || g.waiting.Load() != disks.MaxParallelFlushes {
			t.Errorf("%d of the %d partitions on the healthy disk are answered; %d syncs hang", got.ok.Load(), each, g.waiting.Load())
		}
	})
}

// A roll syncs the file that a flush is syncing. Linux reports a failed write to only one of the two calls.
func TestNothingIsAcknowledgedIfARollGetsTheErrorOfAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := flushedTopic(t, 1, 1)
		var got answers
		got.send(w, 0, -1)
		g.held.Store(true)
		got.send(w, 0, -1)
		w.apply(&records.ConfigRecord{ResourceType: int8(kmsg.ConfigResourceTypeTopic), ResourceName: "t", Name: "cleanup.policy", Value: kmsg.StringPtr("compact")})
		p, rolled := mustGet(t, w.m), make(chan error, 1)
		go func() { rolled <- p.log.Load().Roll() }()
		synctest.Wait()
		g.results <- nil // to the flush, which has waited longer
		g.end(syscall.EIO)
		if err := <-rolled; !errors.Is(err, syscall.EIO) {
			t.Fatal("the roll returns", err)
		}
		if point := p.log.Load().RecoveryPoint(); got.ok.Load() != 1 || got.failed.Load() != 1 || p.HighWatermark() != 1 || point != 1 {
			t.Errorf("%d acknowledged, %d refused, high watermark %d, recovery point %d; want 1 each", got.ok.Load(), got.failed.Load(), p.HighWatermark(), point)
		}
	})
}

func TestFlushWaitsForADescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := flushedTopic(t, 1, 1)
		var got answers
		g.noDescriptors.Store(true)
		got.send(w, 0, -1)
		for want := range int32(2) {
			time.Sleep(5 * flushRetryDelay)
			if got.ok.Load() != want || got.failed.Load() != 0 {
				t.Fatalf("%d acknowledged and %d refused, want %d and 0", got.ok.Load(), got.failed.Load(), want)
			}
			g.noDescriptors.Store(false)
		}
	})
}
