package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metadataAt is a controller whose metadata log ends at this offset.
type metadataAt int64

func (end metadataAt) Do(context.Context, kmsg.Request) (kmsg.Response, error) {
	return &kmsg.DescribeQuorumResponse{Topics: []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{{HighWatermark: int64(end)}}}}}, nil
}

// The times are those of the defaults: a session of 9 s, and a heartbeat every 2 s.
func TestLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.create("t", 1, 1, 1, 2)
		serves := func(when string, want bool) {
			t.Helper()
			_, _, err := w.m.ListOffset(tp("t", 0), Earliest, Uncommitted, ids.NoEpoch)
			if (err == nil) != want || err != nil && !errors.Is(err, ErrNotLeader) {
				t.Fatalf("%s: %v", when, err)
			}
		}
		fetchFor := func(ms int) {
			for range ms / 500 {
				w.late.Add(500)
				w.m.FollowerSeen(2)
			}
		}
		w.m.HeartbeatAnswered(authority.Response{MetadataOffset: -1})
		fetchFor(2000)
		serves("with a lease", true)
		w.late.Add(6000)
		serves("a second before the session ends", false)

		w.m.FollowerSeen(2)
		w.m.FollowerSeen(2)
		serves("after fetches that have waited for a paused process", false)
		fetchFor(60_000)
		serves("without controllers", true)
		if wait := w.m.FollowerWait(time.Minute); wait > time.Second {
			t.Errorf("a fetch waits for %v", wait)
		}
		w.m.FollowerLeft(2)
		serves("after the follower has closed its connection", false)

		w.m.opts.Controller = metadataAt(w.n + 2)
		w.m.HeartbeatAnswered(authority.Response{MetadataOffset: -1})
		synctest.Wait()
		serves("after a heartbeat, with old metadata", false)
		w.apply()
		serves("with the controller's metadata", true)

		w.late.Add(9000)
		w.m.HeartbeatAnswered(authority.Response{RoundTripMs: 9000, MetadataOffset: -1})
		synctest.Wait()
		serves("after the response to an old heartbeat", false)

		for _, named := range []bool{true, false} {
			for i := range int64(6) {
				offset := int64(w.n) + i + 1
				if w.m.opts.Controller = metadataAt(offset + 1); !named {
					offset = -1
				}
				fetchFor(2000)
				w.m.HeartbeatAnswered(authority.Response{MetadataOffset: offset})
				synctest.Wait()
			}
			serves("with heartbeats and fetches, but old metadata", false)
			before := w.m.Contact().State
			for range 6 {
				w.apply()
			}
			serves("after it has caught up", true)
			if after := w.m.Contact().State; before != authority.Stuck || after != authority.Current {
				t.Errorf("asks to be fenced: first %v, then %v", before, after)
			}
		}
	})
}

// A slow leader has offered its topics, and the controller elects nobody.
func TestLeaderThatStepsDownAndStays(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2)
	p, _ := w.m.Get(tp("t", 0))
	isSlow := []extensions.Impairment{{Broker: 1, Slow: extensions.Slowness{Part: extensions.SlowDisk, Ms: 500}}}
	w.m.HeartbeatAnswered(authority.Response{MetadataOffset: w.n, Impaired: isSlow})
	w.m.PrepareHeartbeat(&extensions.HealthReport{})
	acknowledged := 0
	write := func() {
		p.Append(oneBatch(1), AppendOptions{Acks: 1, Origin: all.Origin, Epoch: ids.NoEpoch}, func(r AppendResult) {
			if r.Err == nil {
				acknowledged++
			}
		})
	}
	write()
	w.m.HeartbeatAnswered(authority.Response{MetadataOffset: w.n + 1, Impaired: isSlow})
	p.releaseHeldWrites()
	if _, err := p.DeleteRecords(ids.NoOffset, nil); !errors.Is(err, ErrNotLeader) || acknowledged > 0 {
		t.Errorf("before the metadata: DeleteRecords returns %v, and %d writes are acknowledged", err, acknowledged)
	}

	w.apply()
	var next extensions.HealthReport
	w.m.PrepareHeartbeat(&next)
	p.releaseHeldWrites()
	write()
	if _, err := p.DeleteRecords(ids.NoOffset, nil); err != nil || acknowledged != 2 || len(next.KeptTopics) != 1 {
		t.Errorf("DeleteRecords returns %v, %d writes are acknowledged, and the leader keeps %v", err, acknowledged, next.KeptTopics)
	}
}

// The leadership leaves and returns while a fetch reads the disk. The follower's records may no longer be the leader's.
func TestFetchCountsOnlyInItsEpoch(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1, 2)
	w.append(tp("t", 0), 1, all)
	w.lead("t", 1, 2, 1, 2)
	w.lead("t", 1, 1, 1, 2)
	p, _ := w.m.Get(tp("t", 0))
	err := p.recordFetch(p.log.Load(), &ReadOptions{From: 1, CurrentEpoch: 0, Follower: fetchOf(2), Wakes: new(Wakes)})
	if !errors.Is(err, ErrFencedEpoch) || p.HighWatermark() != 0 {
		t.Errorf("high watermark %d, %v", p.HighWatermark(), err)
	}
}
