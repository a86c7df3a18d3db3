package replica

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestReplaceable(t *testing.T) {
	type nodes = []ids.NodeID
	for _, c := range []struct {
		name                      string
		replicas, isr, elr, heard nodes
		minISR                    int
		unclean, want             bool
	}{
		{"one replica", nodes{1}, nodes{1}, nil, nil, 1, true, false},
		{"all followers fetch", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nodes{2, 3}, 1, true, false},
		{"no follower fetches", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nil, 2, false, true},
		{"no follower fetches, and all are needed", nodes{1, 2}, nodes{1, 2}, nil, nil, 2, false, true},
		{"the silent follower cannot commit alone", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nodes{2}, 2, false, false},
		{"the silent follower can commit alone", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nodes{2}, 1, false, true},
		{"the others are not in sync", nodes{1, 2, 3}, nodes{1}, nil, nil, 1, false, false},
		{"the others can be elected uncleanly", nodes{1, 2, 3}, nodes{1}, nil, nil, 1, true, true},
		{"an eligible leader replica", nodes{1, 2, 3}, nodes{1}, nodes{2}, nil, 2, false, true},
	} {
		reg := &image.Partition{Replicas: c.replicas, ISR: c.isr, ELR: c.elr}
		if got := replaceable(reg, 1, c.minISR, c.unclean, func(id ids.NodeID) bool { return slices.Contains(c.heard, id) }); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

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
		w.m.HeartbeatAnswered(0, false, -1)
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
		w.m.HeartbeatAnswered(0, false, -1)
		synctest.Wait()
		serves("after a heartbeat, with old metadata", false)
		w.apply()
		serves("with the controller's metadata", true)

		w.late.Add(9000)
		w.m.HeartbeatAnswered(9*time.Second, false, -1)
		synctest.Wait()
		serves("after the response to an old heartbeat", false)

		for _, named := range []bool{true, false} {
			for i := range int64(6) {
				offset := int64(w.n) + i + 1
				if w.m.opts.Controller = metadataAt(offset + 1); !named {
					offset = -1
				}
				fetchFor(2000)
				w.m.HeartbeatAnswered(0, false, offset)
				synctest.Wait()
			}
			serves("with heartbeats and fetches, but old metadata", false)
			before := w.m.MetadataStandsStill()
			for range 6 {
				w.apply()
			}
			serves("after it has caught up", true)
			if !before || w.m.MetadataStandsStill() {
				t.Errorf("asks to be fenced: first %v, then %v", before, w.m.MetadataStandsStill())
			}
		}
	})
}
