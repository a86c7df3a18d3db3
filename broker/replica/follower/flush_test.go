package follower

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// syncGate holds each sync of a log file while `held` is set, until the channel `results` has its result.
type syncGate struct {
	vfs.FS
	held    atomic.Bool
	results chan error
	waiting atomic.Int32
	// Each sync of the whole file system waits for its result from this channel, if there is one.
	volumeResults chan error
}

type gatedVolume struct {
	vfs.Volume
	g *syncGate
}

func (g *syncGate) OpenVolume(dir string) (vfs.Volume, error) {
	v, err := g.FS.OpenVolume(dir)
	return gatedVolume{v, g}, err
}

func (v gatedVolume) Sync() error {
	if v.g.volumeResults != nil {
		if err := <-v.g.volumeResults; err != nil {
			return err
		}
	}
	return v.Volume.Sync()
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

func (f gatedFile) Sync() error {
	if g := f.g; g.held.Load() && strings.HasSuffix(f.Name(), ".log") {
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

// holdAfter gives a fetcher a response while the gate holds the syncs. The channel gets the fetcher's next request.
func (g *syncGate) holdAfter(t *testing.T, f *fetcher, resp *kmsg.FetchResponse) <-chan *kmsg.FetchRequest {
	t.Helper()
	g.held.Store(true)
	if err := f.handle(resp); err != nil {
		t.Fatal(err)
	}
	next := make(chan *kmsg.FetchRequest, 1)
	go func() {
		req, _ := f.nextRequest(0)
		next <- req
	}()
	synctest.Wait()
	return next
}

// gatedTopic returns a broker behind a syncGate, which follows the topic t.
func gatedTopic(t *testing.T, partitions int) (*world, *syncGate) {
	g := &syncGate{FS: vfs.NewMem(), results: make(chan error)}
	t.Cleanup(func() { close(g.results) })
	w := newWorldOn(t, g)
	w.create("t", 1, partitions, 2, 1)
	return w, g
}

// A follower flushes the partitions of a response at the same time, and reports only those that it has flushed.
func TestFollowerFlushesPartitionsTogether(t *testing.T) {
	const partitions = 24
	for _, result := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			w, g := gatedTopic(t, partitions)
			w.alter("t", "flush.messages", "1")
			f, resp := newFetcher(w.fetchers, 2), fetched(7, nil)
			one := resp.Topics[0].Partitions[0]
			resp.Topics[0].Partitions = nil
			w.m.Each(func(p *replica.Partition) bool {
				f.add(p, 0)
				one.Partition, one.RecordBatches = p.TP().Partition, batchAt(0)
				resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, one)
				return true
			})
			f.nextRequest(0)
			next := g.holdAfter(t, f, resp)
			for left := int32(partitions); left > 0; left-- {
				if g.waiting.Load() != left || len(next) > 0 {
					t.Fatalf("%d of %d syncs are under way, and %d requests were sent", g.waiting.Load(), left, len(next))
				}
				g.end(result)
			}
			reported := 0
			for _, topic := range (<-next).Topics {
				reported += len(topic.Partitions)
			}
			if result == nil && reported != partitions || result != nil && reported != 0 {
				t.Errorf("syncs return %v, and %d partitions are reported", result, reported)
			}
		})
	}
}

// The first records of a wide topic wait for a sync of the whole file system. The fetcher's other partitions do not.
func TestFollowerFetchesDuringASyncOfTheFileSystem(t *testing.T) {
	const partitions = 3 * disks.MaxParallelFlushes
	for _, result := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			w, g := gatedTopic(t, partitions)
			f, resp := newFetcher(w.fetchers, 2), fetched(7, batchAt(1))
			one := resp.Topics[0].Partitions[0]
			resp.Topics[0].Partitions = nil
			logs := map[int32]*partlog.Log{}
			w.m.Each(func(p *replica.Partition) bool {
				following := replica.Following{Partition: p}
				if _, err := following.Replicate(batchAt(0), 0, 0, 0); err != nil {
					t.Fatal(err)
				}
				f.add(p, 0)
				one.Partition = p.TP().Partition
				logs[one.Partition] = following.Log()
				resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, one)
				return true
			})
			count := func(req *kmsg.FetchRequest) (named int) {
				for _, topic := range req.Topics {
					for _, p := range topic.Partitions {
						if _, isDue := logs[p.Partition].SyncDue(); isDue {
							t.Errorf("partition %d is reported before its sync", p.Partition)
						}
						named++
					}
				}
				return named
			}
			// reported returns the number of partitions in a full request.
			reported := func() int {
				f.endSession()
				req, _ := f.nextRequest(w.fetchers.Monotonic())
				return count(req)
			}
			reported()
			w.alter("t", "gregor.fsync.enable", "true")
			g.volumeResults = make(chan error)
			next, later := g.holdAfter(t, f, resp), make(chan int, 1)
			g.held.Store(false)
			for g.waiting.Load() > 0 {
				g.end(nil)
			}
			if len(next) == 0 {
				t.Error("the fetcher waits for the sync of the file system")
			} else {
				req := <-next
				alone, shared := count(req), len(req.ForgottenTopics)
				if shared == 0 || alone+shared != partitions || reported() != alone {
					t.Errorf("the request names %d partitions and removes %d; a full one names %d", alone, shared, reported())
				}
				successor := newFetcher(w.fetchers, 3) // as after a leader change
				for _, fp := range f.parts {
					successor.add(fp.Partition, 0)
				}
				go func() {
					req, _ := successor.nextRequest(0)
					later <- count(req)
				}()
				if synctest.Wait(); len(later) == 0 {
					t.Error("another fetcher waits for the sync of the file system")
				}
			}
			g.volumeResults <- result
			close(g.volumeResults)
			synctest.Wait()
			if n := reported(); (n == partitions) != (result == nil) {
				t.Errorf("the sync returns %v, and %d partitions are reported", result, n)
			}
		})
	}
}

// A topic that is created again waits until its deleted logs are synced and removed. The fetcher's other partitions do not.
func TestFollowerFetchesWhileADeletedTopicIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := gatedTopic(t, 1)
		w.alter("t", "gregor.fsync.enable", "true")
		following := replica.Following{Partition: mustGet(t, w.m)}
		if _, err := following.Replicate(batchAt(0), 0, 0, 0); err != nil {
			t.Fatal(err)
		}
		g.held.Store(true)
		delta := w.advance(&records.RemoveTopicRecord{TopicID: idOf("t", 1)}, &records.TopicRecord{Name: "t", TopicID: idOf("t", 2)},
			&records.PartitionRecord{TopicID: idOf("t", 2), Replicas: []ids.NodeID{2, 1}, ISR: []ids.NodeID{2, 1}, Leader: 2,
				Directories: make([]ids.DirectoryID, 2)})
		go w.m.Apply(delta, w.img)
		synctest.Wait()
		f, next := newFetcher(w.fetchers, 2), make(chan *kmsg.FetchRequest, 1)
		f.add(mustGet(t, w.m), 0)
		go func() {
			req, _ := f.nextRequest(0)
			next <- req
		}()
		if synctest.Wait(); len(next) == 0 {
			t.Fatal("the fetcher waits for the removal")
		}
		g.held.Store(false)
		g.end(nil)
		f.startCold(func() {})
		synctest.Wait()
		if req, _ := f.nextRequest(0); req == nil || req.Topics[0].TopicID != idOf("t", 2) {
			t.Errorf("after the removal, the request is %+v", req)
		}
	})
}

// A follower syncs its truncations at the same time. It fetches its other partitions meanwhile, and a truncated one
// only after the sync.
func TestFollowerSyncsTruncationsInTheBackground(t *testing.T) {
	const truncated = 8
	for _, result := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			w, g := gatedTopic(t, truncated+1)
			f := newFetcher(w.fetchers, 2)
			w.m.Each(func(p *replica.Partition) bool {
				f.add(p, 0)
				return true
			})
			// exchange returns the number of partitions in the next request, and answers for all partitions.
			exchange := func(answer func(*kmsg.FetchResponseTopicPartition)) (named int) {
				req, _ := f.nextRequest(w.fetchers.Monotonic())
				if req == nil {
					return 0
				}
				resp := fetched(7, nil)
				resp.Topics[0].Partitions = nil
				for _, topic := range req.Topics {
					for _, p := range topic.Partitions {
						r := kmsg.NewFetchResponseTopicPartition()
						r.Partition = p.Partition
						answer(&r)
						resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, r)
					}
				}
				if err := f.handle(resp); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				return len(resp.Topics[0].Partitions)
			}
			exchange(func(r *kmsg.FetchResponseTopicPartition) { r.RecordBatches = append(batchAt(0), batchAt(1)...) })
			g.held.Store(true)
			exchange(func(r *kmsg.FetchResponseTopicPartition) {
				if r.Partition < truncated {
					r.DivergingEpoch.Epoch, r.DivergingEpoch.EndOffset = 0, 1
				} else {
					r.RecordBatches = batchAt(2)
				}
			})
			empty := func(*kmsg.FetchResponseTopicPartition) {}
			if named := exchange(empty); named != 1 || g.waiting.Load() != truncated {
				t.Fatalf("the request names %d partitions, and %d syncs are under way", named, g.waiting.Load())
			}
			w.late.Add(coldPoll.Milliseconds())
			if named := exchange(empty); named != 0 || g.waiting.Load() != truncated {
				t.Fatalf("later a request names %d partitions, and %d syncs are under way", named, g.waiting.Load())
			}
			for range truncated {
				g.end(result)
			}
			w.late.Add(coldPoll.Milliseconds())
			if named := exchange(empty); result == nil && named != truncated || result != nil && named != 0 {
				t.Errorf("syncs return %v, and %d partitions are fetched", result, named)
			}
		})
	}
}

// A replica that catches up syncs only when its position can commit records, or admit it to the ISR.
func TestFollowerSyncsOnceItHasCaughtUp(t *testing.T) {
	for highWatermark, syncs := range map[int64]int32{0: 1, 1: 1, 2: 0} {
		synctest.Test(t, func(t *testing.T) {
			w, g := gatedTopic(t, 1)
			w.alter("t", "gregor.fsync.enable", "true")
			f, resp := newFetcher(w.fetchers, 2), fetched(7, batchAt(0))
			resp.Topics[0].Partitions[0].HighWatermark = highWatermark
			w.m.Each(func(p *replica.Partition) bool {
				f.add(p, 0)
				return true
			})
			f.nextRequest(0)
			next := g.holdAfter(t, f, resp)
			if g.waiting.Load() != syncs || len(next) != int(1-syncs) {
				t.Errorf("high watermark %d: %d syncs, %d requests", highWatermark, g.waiting.Load(), len(next))
			}
		})
	}
}
