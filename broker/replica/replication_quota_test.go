package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// The leader's quota limits a replica until it has joined the ISR. A replica in the ISR is not
// limited: the limit could make it fall behind and leave the ISR.
func TestLeaderThrottlesReplicasThatCatchUp(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2, 3)
	w.lead("t", 1, 1, 1, 2)
	w.alter("t", "leader.replication.throttled.replicas", "0:1")
	w.m.SetBroker(w.m.broker.Load().Overlay(map[string]string{"leader.replication.throttled.rate": "10"}))
	w.append(tp("t", 0), 3, AppendOptions{Acks: 1, Epoch: ids.NoEpoch})
	read := func(follower ids.NodeID) ReadResult {
		t.Helper()
		res, err := w.m.Read(tp("t", 0), ReadOptions{MaxBytes: 1 << 20, Isolation: LogEnd, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch, Follower: &FollowerFetch{ID: follower}})
		if err != nil {
			t.Fatal(err)
		}
		res.Slice.Release()
		return res
	}
	if res := read(3); res.Slice.Len == 0 || res.Wait != 0 {
		t.Fatalf("the first fetch is throttled: %+v", res)
	}
	if res := read(3); res.Slice.Len > 0 || res.Wait == 0 || !res.More {
		t.Errorf("above the quota: %+v", res)
	}
	if res := read(2); res.Slice.Len == 0 {
		t.Errorf("a replica in the ISR is throttled: %+v", res)
	}
}

// A throttled follower waits for at most maxQuotaDelay after its quota was removed, and then continues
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
		w.m.SetBroker(w.m.broker.Load().Overlay(map[string]string{"follower.replication.throttled.rate": rate}))
	}
	w.alter("t", "follower.replication.throttled.replicas", "*")
	setRate("1")
	f := newFetcher(w.m, 2)
	fp := &fetchedPartition{p: p, key: partitionKey{p.TopicID(), p.index}}
	f.delay(fp, p.followerQuotaDelay(1_000_000).Milliseconds()+1)
	now := fp.retryAt
	if f.retryDelayed(now); len(f.named) != 0 {
		t.Fatal("the follower fetches above its quota")
	}
	setRate("9223372036854775807")
	if f.retryDelayed(now + maxQuotaDelay.Milliseconds() + 1); len(f.named) != 1 {
		t.Error("the follower still waits after the quota was removed")
	}
}

// A throttled replica is copied at an even pace, and reaches its rate although each fetch takes time.
func TestThrottledCopyingIsEven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const megabyte, period = 1_000_000, 100 * time.Millisecond
		var q replicationQuota
		q.bytes.SetRate(100 * megabyte)
		var copied [30]int // MB in each period
		for began := time.Now(); time.Since(began) < 30*period; {
			copied[time.Since(began)/period]++
			time.Sleep(2*time.Millisecond + q.charge(megabyte))
		}
		for _, n := range copied {
			if n < 9 || n > 14 {
				t.Fatalf("MB in each %v at 100 MB/s: %v", period, copied)
			}
		}
	})
}

// The leader must not hold a fetch for idle partitions beyond the time at which a throttled one may continue.
func TestFetchEndsWhenADelayedPartitionMayContinue(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 2, 2, 1)
	f := newFetcher(w.m, 2)
	w.m.Each(func(p *Partition) bool {
		f.add(p, 0)
		return true
	})
	f.applyChanges()
	throttled := f.named[partitionKey{idOf("t", 1), 0}]
	f.delay(throttled, 10)
	if req, _ := f.nextRequest(throttled.retryAt - 7); req.MaxWaitMillis != 7 {
		t.Errorf("the leader may hold the fetch for %d ms", req.MaxWaitMillis)
	}
}
