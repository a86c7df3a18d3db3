package follower

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A throttled follower waits for at most replica.MaxQuotaDelay after its quota was removed, and then continues
// to copy. kafka-reassign-partitions.sh --verify may remove the quota while replicas are still
// copying.
func TestFollowerContinuesWhenTheQuotaIsRemoved(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2)
	p, err := w.m.Get(tp("t", 0))
	if err != nil {
		t.Fatal(err)
	}
	w.lead("t", 1, 2, 2)
	setRate := func(rate string) {
		w.m.SetBroker(w.fetchers.Config().Overlay(map[string]string{"follower.replication.throttled.rate": rate}))
	}
	w.alter("t", "follower.replication.throttled.replicas", "*")
	setRate("1")
	f := newFetcher(w.fetchers, 2)
	fp := &fetchedPartition{Following: replica.Following{Partition: p}, key: partitionKey{p.TopicID(), p.TP().Partition}}
	f.throttle(f.charge(fp, 1_000_000, 1))
	now := f.resumeAt
	if f.retryDelayed(now); len(f.named) != 0 {
		t.Fatal("the follower fetches above its quota")
	}
	setRate("9223372036854775807")
	if f.retryDelayed(now + replica.MaxQuotaDelay.Milliseconds() + 1); len(f.named) != 1 {
		t.Error("the follower still waits after the quota was removed")
	}
}

// The leader must not hold a fetch for idle partitions beyond the time at which a delayed one may continue.
func TestFetchEndsWhenADelayedPartitionMayContinue(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 2, 2, 1)
	f := newFetcher(w.fetchers, 2)
	w.m.Each(func(p *replica.Partition) bool {
		f.add(p, 0)
		return true
	})
	f.applyChanges()
	delayed := f.named[partitionKey{idOf("t", 1), 0}]
	f.delay(delayed, 10)
	if req, _ := f.nextRequest(delayed.retryAt - 7); req.MaxWaitMillis != 7 {
		t.Errorf("the leader may hold the fetch for %d ms", req.MaxWaitMillis)
	}
}

// throttledFetcher returns a fetcher of partitions whose replicas on this broker are not in the ISR. One batch uses up its quota.
func throttledFetcher(t *testing.T, partitions int) (f *fetcher, setRate func(string)) {
	w := newWorld(t)
	w.create("t", 1, partitions, 2, 1)
	w.alter("t", "follower.replication.throttled.replicas", "*")
	f = newFetcher(w.fetchers, 2)
	for i := range int32(partitions) {
		w.apply(&records.PartitionChangeRecord{TopicID: idOf("t", 1), PartitionID: i, Leader: 2, ISR: []ids.NodeID{2}, LeaderRecoveryState: -1})
	}
	w.m.Each(func(p *replica.Partition) bool {
		f.add(p, w.m.Image().Topics.Partition(p.TP()).LeaderEpoch)
		return true
	})
	return f, func(rate string) {
		w.m.SetBroker(w.fetchers.Config().Overlay(map[string]string{"follower.replication.throttled.rate": rate}))
	}
}

// answerFirst answers a request with one batch for its first partition, and returns this partition.
func answerFirst(t *testing.T, f *fetcher, req *kmsg.FetchRequest, highWatermark int64) int32 {
	resp := fetched(7, nil)
	topic := &resp.Topics[0]
	topic.Partitions = nil
	for i, asked := range req.Topics[0].Partitions {
		p := kmsg.NewFetchResponseTopicPartition()
		if p.Partition, p.HighWatermark = asked.Partition, highWatermark; i == 0 {
			p.RecordBatches = batchAt(ids.Offset(asked.FetchOffset))
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	if err := f.handle(resp); err != nil {
		t.Fatal(err)
	}
	return topic.Partitions[0].Partition
}

func TestThrottledPartitionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, setRate := throttledFetcher(t, 3)
		setRate("100")
		var served []int32
		for len(served) < 7 {
			req, _ := f.nextRequest(f.resumeAt)
			if served = append(served, answerFirst(t, f, req, 1000)); len(f.throttled) != 3 {
				t.Fatalf("%d partitions are throttled", len(f.throttled))
			}
			time.Sleep(time.Second)
		}
		if !slices.Equal(served, []int32{0, 1, 2, 0, 1, 2, 0}) {
			t.Errorf("served %v", served)
		}
	})
}

func TestReplicaAtTheHighWatermarkReportsItAtOnce(t *testing.T) {
	f, setRate := throttledFetcher(t, 1)
	setRate("1")
	req, _ := f.nextRequest(0)
	answerFirst(t, f, req, 1)
	if req, wait := f.nextRequest(0); req == nil || req.Topics[0].Partitions[0].FetchOffset != 1 {
		t.Errorf("request %+v, waits %v", req, wait)
	}
}

// A response leaves out the partitions that got no records. They must not get any in the next one.
func TestQuotaStopsPartitionsThatTheResponseLeftOut(t *testing.T) {
	f, setRate := throttledFetcher(t, 3)
	req, _ := f.nextRequest(0)
	answerFirst(t, f, req, 1000)
	setRate("1")
	req, _ = f.nextRequest(0)
	answerFirst(t, f, req, 1000)
	if req, _ := f.nextRequest(0); req != nil {
		t.Errorf("the follower still fetches: %+v", req)
	}
}

// A leader without free session slots reads the partitions in the order of each request.
func TestPartitionsTakeTurnsWithoutASession(t *testing.T) {
	f, _ := throttledFetcher(t, 2)
	f.nextRequest(0)
	if err := f.handle(fetched(0, batchAt(0))); err != nil {
		t.Fatal(err)
	}
	if req, _ := f.nextRequest(0); req.Topics[0].Partitions[0].Partition != 1 {
		t.Errorf("the partition that was served is the first again: %+v", req.Topics)
	}
}
