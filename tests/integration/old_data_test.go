package integration

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

const (
	oldRecords     = 600
	oldRecordBytes = 20_000
	oldDiskRate    = 4 << 20
	nearTrip       = 400 * time.Microsecond
)

// oldDataCluster has three brokers. Broker 1 leads the topic t, which gets the live records.
type oldDataCluster struct{ farCluster }

func startOldData(t *testing.T, trip time.Duration) oldDataCluster {
	o := rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"log.segment.bytes": "3000000", "min.insync.replicas": "1"}}
	c := oldDataCluster{startFar(t, trip, o, kgo.ProducerBatchMaxBytes(oldRecordBytes+1000))}
	c.CreateTopic("t", nil, []int32{1, 2, 3})
	c.write(0, 1, 10, 0)
	return c
}

// fill writes the old records to the first partitions of a topic. Their timestamps rise from the result on, by 1 ms each.
func (c oldDataCluster) fill(topic string, partitions int) time.Time {
	first, value := time.Now().Add(time.Millisecond), make([]byte, oldRecordBytes)
	var records []*kgo.Record
	for i := range oldRecords {
		at := first.Add(time.Duration(i) * time.Millisecond)
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: value, Timestamp: at})
	}
	c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
	return first
}

// coolDown takes all records of broker 1 out of its page cache, and its sealed segments out of its memory.
func (c oldDataCluster) coolDown() {
	c.write(0, 4, 10, time.Second)
	c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{ColdBytesPerSecond: oldDiskRate}))
	c.write(0, 1, 10, 0) // reads the last page of t again
}

// besideLiveWrites runs the work while t gets 100 records per second, and returns its duration. No acknowledgement may take longer than
// `most`, also in the second after the work.
func (c oldDataCluster) besideLiveWrites(most time.Duration, work func()) time.Duration {
	c.T.Helper()
	ctx, cancel := context.WithCancel(c.Ctx)
	var writer sync.WaitGroup
	var slowest time.Duration
	writer.Go(func() {
		for ctx.Err() == nil {
			slowest = max(slowest, slices.Max(c.write(0, 10, 10, 10*time.Millisecond)))
		}
	})
	defer func() {
		time.Sleep(time.Second)
		cancel()
		writer.Wait()
		c.expectAtMost("the slowest acknowledgement", slowest, most)
	}()
	began := time.Now()
	work()
	return time.Since(began)
}

// expectAtMost checks a duration. Real time would say nothing.
func (c oldDataCluster) expectAtMost(what string, took, most time.Duration) {
	c.T.Helper()
	c.T.Logf("%s: %v", what, took)
	if took > most && bubble.ClockPassesLocks {
		c.T.Errorf("%s: want at most %v", what, most)
	}
}

// expectRate checks that the old records have moved at a share of a rate.
func (c oldDataCluster) expectRate(took time.Duration, bytesPerSecond int, share float64) {
	c.T.Helper()
	ideal := oldRecords * oldRecordBytes * time.Second / time.Duration(bytesPerSecond)
	c.expectAtMost("the old records", took, time.Duration(float64(ideal)/share))
	if took < ideal/2 {
		c.T.Errorf("the old records took %v, so they were not limited to about %v", took, ideal)
	}
}

func (c oldDataCluster) awaitInSync(topic string, broker int32) {
	c.Until("the broker is in all ISRs", func() bool {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		return !slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return !slices.Contains(p.ISR, broker)
		})
	})
}

// copyToBroker3 adds a replica to each partition of the topic old, which have the given leaders.
func (c oldDataCluster) copyToBroker3(leaders ...int32) {
	var req kadm.AlterPartitionAssignmentsReq
	for partition, leader := range leaders {
		req.Assign("old", int32(partition), []int32{leader, 3})
	}
	resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
	c.Must(err)
	c.Must(resp.Error())
	c.awaitInSync("old", 3)
}

// consumeOld reads the old records from the topics, and returns the longest delay of a live record that it has read meanwhile.
func (c oldDataCluster) consumeOld(start map[string]map[int32]kgo.Offset, more ...kgo.Opt) (slowest time.Duration) {
	consumer := c.NewClient(append(more, kgo.ConsumePartitions(start))...)
	defer consumer.Close()
	for left := oldRecords; left > 0; {
		fetches := consumer.PollFetches(c.Ctx)
		c.Must(fetches.Err())
		for r := range fetches.RecordsAll() {
			if len(r.Value) == oldRecordBytes {
				left--
			} else {
				slowest = max(slowest, time.Since(r.Timestamp))
			}
		}
	}
	return slowest
}

func fromStart(partitions int32) map[int32]kgo.Offset {
	offsets := map[int32]kgo.Offset{}
	for p := range partitions {
		offsets[p] = kgo.NewOffset().AtStart()
	}
	return offsets
}

func TestOldDataForNewReplicas(t *testing.T) {
	for name, partitions := range map[string]int{"one partition": 1, "many partitions": 40} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOldData(t, nearTrip)
				c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, partitions)...)
				c.fill("old", partitions)
				c.coolDown()
				took := c.besideLiveWrites(3*nearTrip, func() { c.copyToBroker3(slices.Repeat([]int32{1}, partitions)...) })
				c.expectRate(took, oldDiskRate, 0.8)
			})
		})
	}
}

// The broker returns within replica.lag.time.max.ms. In Kafka, the high watermark would wait for it at once.
func TestOldDataForAReturningBroker(t *testing.T) {
	for _, topic := range []string{"old", "t"} {
		t.Run("backlog in "+topic, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOldData(t, nearTrip)
				c.CreateTopic("old", nil, []int32{1, 3})
				c.Stop(3)
				c.fill(topic, 1)
				c.coolDown()
				took := c.besideLiveWrites(3*nearTrip, func() {
					c.Restart(3)
					c.awaitInSync("old", 3)
					c.awaitInSync("t", 3)
				})
				c.expectRate(took, oldDiskRate, 0.8)
			})
		})
	}
}

func TestOldDataOverASlowLink(t *testing.T) {
	const rate = 12 << 20
	for name, link := range map[string]struct {
		trip   time.Duration
		shared bool
	}{"near": {nearTrip, false}, "far": {10 * time.Millisecond, false}, "one queue": {nearTrip, true}, "one queue, two zones": {2 * time.Millisecond, true}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOldData(t, link.trip)
				c.CreateTopic("old", nil, []int32{1}, []int32{1})
				c.fill("old", 2)
				c.Must(c.SetLink(1, 3, faultnet.Link{Latency: link.trip / 2, BytesPerSecond: rate, Shared: link.shared}))
				took := c.besideLiveWrites(2*link.trip+25*time.Millisecond, func() { c.copyToBroker3(1, 1) })
				c.expectRate(took, rate, 0.7)
			})
		})
	}
}

// Eight fetchers delay live writes no more than one does.
func TestOldDataOfManyFetchersSharesOneLink(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const rate, partitions = 4 << 20, 24
		o := rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"num.replica.fetchers": "8", "min.insync.replicas": "1"}}
		c := oldDataCluster{startFar(t, nearTrip, o, kgo.ProducerBatchMaxBytes(oldRecordBytes+1000))}
		c.CreateTopic("t", nil, []int32{1, 2, 3})
		c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		c.fill("old", partitions)
		c.Must(c.SetLink(1, 3, faultnet.Link{Latency: nearTrip / 2, BytesPerSecond: rate, Shared: true}))
		// The first response of each usual fetcher has one batch too, which takes 40 ms in total.
		took := c.besideLiveWrites(70*time.Millisecond, func() { c.copyToBroker3(slices.Repeat([]int32{1}, partitions)...) })
		c.expectRate(took, rate, 0.7)
	})
}

func TestOldDataBesideLivePartitionsOfAConsumer(t *testing.T) {
	for name, x := range map[string]struct {
		partitions int32
		options    []kgo.Opt
	}{
		"few partitions": {2, nil}, "many partitions": {40, nil}, "no session": {40, []kgo.Opt{kgo.DisableFetchSessions()}},
		"large fetches": {1, []kgo.Opt{kgo.FetchMaxPartitionBytes(40 << 20)}},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOldData(t, nearTrip)
				c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, int(x.partitions))...)
				c.fill("old", int(x.partitions))
				c.coolDown()
				took := c.besideLiveWrites(3*nearTrip, func() {
					slowest := c.consumeOld(map[string]map[int32]kgo.Offset{"old": fromStart(x.partitions), "t": {0: kgo.NewOffset().AtEnd()}}, x.options...)
					c.expectAtMost("the slowest delivery", slowest, 3*time.Millisecond)
					if slowest == 0 {
						t.Error("the consumer got no live record")
					}
				})
				c.expectRate(took, oldDiskRate, 0.8)
			})
		})
	}
}

// After a restart, the indexes must be read and the records verified, while the same log takes appends.
func TestOldDataInTheLivePartition(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOldData(t, nearTrip)
		c.ClientOptions = nil // they turn idempotence off
		aborter := c.NewClient(kgo.TransactionalID("aborter"))
		for range 20 {
			c.Must(aborter.BeginTransaction())
			c.Must(aborter.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
			c.Must(aborter.EndTransaction(c.Ctx, kgo.TryAbort))
		}
		aborter.Close()
		first := c.fill("t", 1)
		c.Stop(2, 3)
		c.Stop(1)
		c.Restart(1)
		c.coolDown()
		c.besideLiveWrites(0, func() {
			for i := 7; i < oldRecords; i += 37 {
				at := first.UnixMilli() + int64(i)
				found, err := c.Admin.ListOffsetsAfterMilli(c.Ctx, at, "t")
				c.Must(err)
				if got := found["t"][0]; got.Timestamp != at {
					t.Errorf("the search for %d found %+v", at, got)
				}
			}
			time.Sleep(2 * faultdisk.CachedFor)
			c.consumeOld(map[string]map[int32]kgo.Offset{"t": fromStart(1)}, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		})
	})
}

// A client may conclude from an empty response that there are no records, unless it has interrupted its own long poll.
func TestOldDataIsNeverAnsweredWithNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOldData(t, nearTrip)
		id := c.CreateTopic("old", nil, []int32{1})
		c.fill("old", 1)
		c.coolDown()
		fetch := func(offset int64, maxWaitMs, minBytes int32) int {
			req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
			p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
			req.MaxWaitMillis, req.MinBytes = maxWaitMs, minBytes
			req.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
			resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
			if err != nil {
				t.Error(err)
				return 0
			}
			return len(resp.Topics[0].Partitions[0].RecordBatches)
		}
		for i, x := range []struct{ maxWaitMs, minBytes int32 }{{0, 1}, {1, 1}, {500, 0}, {5, 10 << 20}} {
			if fetch(int64(i)*100, x.maxWaitMs, x.minBytes) == 0 {
				t.Errorf("%+v: the response has no records", x)
			}
		}
		var poll sync.WaitGroup
		poll.Go(func() { fetch(500, 5000, 1) })
		time.Sleep(time.Millisecond)
		began := time.Now()
		fetch(oldRecords, 0, 1)
		c.expectAtMost("a request behind a long poll", time.Since(began), 0)
		poll.Wait()
	})
}

// The first consumer leaves loads behind, whose records are evicted again. The next one must not wait for the disk because of them.
func TestOldDataAfterAReaderHasLeft(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOldData(t, nearTrip)
		c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, 20)...)
		c.fill("old", 20)
		c.coolDown()
		first := c.NewClient(kgo.ConsumeTopics("old"))
		c.Must(first.PollFetches(c.Ctx).Err())
		first.Close()
		c.write(0, 4, 10, faultdisk.CachedFor/2)
		c.besideLiveWrites(3*nearTrip, func() {
			slowest := c.consumeOld(map[string]map[int32]kgo.Offset{"old": fromStart(20), "t": {0: kgo.NewOffset().AtEnd()}})
			c.expectAtMost("the slowest delivery", slowest, 3*time.Millisecond)
		})
	})
}

// Each of these appends must read the last page of its log, while a consumer keeps the disk busy.
func TestOldDataYieldsToAppendsThatNeedTheDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 20
		c := startOldData(t, nearTrip)
		c.CreateTopic("idle", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, 4)...)
		writeAll := func() time.Duration {
			began := time.Now()
			for p := range int32(partitions) {
				c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "idle", Partition: p}).FirstErr())
			}
			return time.Since(began)
		}
		writeAll()
		c.fill("old", 4)
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{ColdBytesPerSecond: 25 << 20}))
		c.write(0, 3, 10, time.Second)
		var consumer sync.WaitGroup
		consumer.Go(func() { c.consumeOld(map[string]map[int32]kgo.Offset{"old": fromStart(4)}) })
		time.Sleep(50 * time.Millisecond)
		c.expectAtMost("all appends", writeAll(), 250*time.Millisecond) // the consumer needs 460 ms
		consumer.Wait()
	})
}

// A follower with consumers names its high watermark, and gets a higher one at once. While it waits for cold records, it
// cannot use that, and would repeat its request without a pause.
func TestOldDataHoldsTheFetchOfAFollowerWithConsumers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOldData(t, nearTrip)
		id := c.CreateTopic("old", nil, []int32{1, 3})
		c.Stop(3)
		c.fill("old", 1)
		c.coolDown()
		req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.HighWatermark, p.PartitionMaxBytes = 0, 1<<20
		req.ReplicaState.ID, req.MaxWaitMillis, req.MinBytes = 3, 1000, 1
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		if got := resp.Topics[0].Partitions[0]; len(got.RecordBatches) == 0 && bubble.ClockPassesLocks {
			t.Errorf("the response has no records: %+v", got)
		}
	})
}

// The reader names its partitions in the same order each time. A slow one finds all loads ended, and the disk idle.
func TestOldDataAdvancesEvenly(t *testing.T) {
	for name, x := range map[string]struct {
		partitions, maxBytes int32
		session, follower    bool
		blocks               bool // the reads are large enough for loads of whole blocks
		pause                time.Duration
	}{
		"no session":       {partitions: 48},
		"no session, slow": {partitions: 20, pause: 800 * time.Millisecond},
		"small responses":  {partitions: 20, maxBytes: 600_000, pause: 100 * time.Millisecond},
		"few partitions":   {partitions: 6, pause: 800 * time.Millisecond},
		"session":          {partitions: 48, session: true},
		"session, slow":    {partitions: 12, session: true, pause: 800 * time.Millisecond},
		"blocks":           {partitions: 12, blocks: true},
		"follower":         {partitions: 20, session: true, follower: true, pause: 800 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				readBytes, turnBytes := int32(256<<10), int64(256<<10)
				if x.blocks {
					readBytes, turnBytes = 1<<20, vfs.BlockBytes
				}
				perTurn := turnBytes / oldRecordBytes
				perPartition := 4 * perTurn
				c := startOldData(t, nearTrip)
				id := c.CreateTopic("old", nil, slices.Repeat([][]int32{{1, 3}}, int(x.partitions))...)
				c.Stop(3)
				req := kmsg.NewPtrFetchRequest()
				req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 500, 1, cmp.Or(x.maxBytes, 50<<20)
				req.Topics = []kmsg.FetchRequestTopic{{TopicID: id}}
				value := make([]byte, oldRecordBytes)
				for i := range x.partitions {
					for range perPartition {
						record := &kgo.Record{Topic: "old", Partition: i, Value: value}
						c.Must(c.Client.ProduceSync(c.Ctx, record).FirstErr())
					}
					p := kmsg.NewFetchRequestTopicPartition()
					p.Partition, p.PartitionMaxBytes = i, readBytes
					req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
				}
				if x.follower {
					req.ReplicaState.ID = 3
				}
				c.coolDown()
				for read := make([]int64, x.partitions); slices.Min(read) < perPartition; time.Sleep(x.pause) {
					if x.session {
						req.SessionEpoch++
					}
					resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
					c.Must(err)
					c.Must(kerr.ErrorForCode(resp.ErrorCode))
					req.SessionID = resp.SessionID
					for _, topic := range resp.Topics {
						for _, p := range topic.Partitions {
							read[p.Partition] += int64(len(p.RecordBatches) / oldRecordBytes)
							req.Topics[0].Partitions[p.Partition].FetchOffset = read[p.Partition]
						}
					}
					if slices.Max(read)-slices.Min(read) > 2*perTurn && bubble.ClockPassesLocks {
						t.Fatalf("a partition is more than two turns ahead of another: %v", read)
					}
				}
			})
		})
	}
}

// Each response has records of all partitions, because the loads run while the previous one is on its way.
func TestOldDataIsLoadedAheadInAllPartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 6
		c := startOldData(t, nearTrip)
		id := c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		c.fill("old", partitions)
		c.coolDown()
		req := kmsg.NewPtrFetchRequest()
		req.MaxWaitMillis, req.MinBytes, req.Topics = 500, 1, []kmsg.FetchRequestTopic{{TopicID: id}}
		for i := range int32(partitions) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes = i, 256<<10
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
		}
		for fetch := range 5 {
			resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
			c.Must(err)
			for _, p := range resp.Topics[0].Partitions {
				req.Topics[0].Partitions[p.Partition].FetchOffset += int64(len(p.RecordBatches) / oldRecordBytes)
				if fetch > 1 && len(p.RecordBatches) == 0 && bubble.ClockPassesLocks {
					t.Errorf("response %d has no records of partition %d", fetch, p.Partition)
				}
			}
			time.Sleep(800 * time.Millisecond)
		}
	})
}

// The reads of a cloud volume take 2 ms each, and do not wait for each other.
func TestOldDataFillsADeepQueue(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions, recordBytes, count = 12, 60_000, 1200
		o := rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"min.insync.replicas": "1"}}
		c := oldDataCluster{startFar(t, nearTrip, o, kgo.ProducerBatchMaxBytes(recordBytes+1000))}
		c.CreateTopic("t", nil, []int32{1, 2, 3})
		c.CreateTopic("old", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		value := make([]byte, recordBytes)
		var records []*kgo.Record
		for i := range int32(count) {
			records = append(records, &kgo.Record{Topic: "old", Partition: i % partitions, Value: value})
		}
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
		c.write(0, 4, 10, time.Second)
		volume := faultdisk.Fault{ColdBytesPerSecond: 4 << 30, ColdLatency: 2 * time.Millisecond}
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, volume))
		c.write(0, 1, 10, 0)
		took := c.besideLiveWrites(3*nearTrip, func() {
			consumer := c.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"old": fromStart(partitions)}))
			defer consumer.Close()
			for left := count; left > 0; {
				fetches := consumer.PollFetches(c.Ctx)
				c.Must(fetches.Err())
				left -= fetches.NumRecords()
			}
		})
		c.expectAtMost("the old records at 1 GB/s", took, count*recordBytes*time.Second/1e9)
	})
}
