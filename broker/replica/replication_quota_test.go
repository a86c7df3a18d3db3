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
		for _, n := range copied[1:] { // the first period also has the lead
			if n < 9 || n > 11 {
				t.Fatalf("MB in each %v at 100 MB/s: %v", period, copied)
			}
		}
	})
}
