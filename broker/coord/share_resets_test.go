package coord

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// newShareWorld returns a world whose share group g starts at offset 5 of t-0.
func newShareWorld(t *testing.T) *world {
	w := newWorld(t)
	w.apply(&records.RemoveTopicRecord{TopicID: offsetsID}) // a topic keeps the coordinator that it had at its creation
	w.groups.Close()
	w.groups = NewGroups(GroupOptions{Broker: w.groups.ends.Broker, States: w.shares.Persister, Logger: zap.NewNop()})
	t.Cleanup(w.groups.Close)
	t.Cleanup(w.shares.Close)
	w.apply(topic(ids.OffsetsTopic, offsetsID, 2, 1)...)
	w.apply(&records.FeatureLevelRecord{Name: image.ShareVersionFeature, FeatureLevel: 1})
	w.apply(topic(ids.ShareStateTopic, shareID, 1, 1)...)
	w.alterShareOffset(5)
	return w
}

func (w *world) alterShareOffset(start int64) {
	partitions := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: partitions}}}
	w.groups.AlterShareGroupOffsets(req, func(*kmsg.AlterShareGroupOffsetsResponse) {})
	synctest.Wait()
}

func (w *world) deleteShareGroup() {
	w.groups.DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, func(*kmsg.DeleteGroupsResponse) {})
	synctest.Wait()
}

func (w *world) joinShareGroup(topic string) {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", SubscribedTopicNames: []string{topic}}
	w.groups.ShareGroupHeartbeat(groupcoord.Caller{}, req, func(*kmsg.ShareGroupHeartbeatResponse) {})
	synctest.Wait()
}

// A group coordinator repeats a reset while the share coordinator is unavailable. Its successor lets the group
// advance to offset 50. The old reset would now make the group skip or repeat records.
func TestResetOfAReplacedGroupCoordinator(t *testing.T) {
	const advanced = 50
	otherID := ids.TopicID{0x40, 15: 10}
	resets := map[string]struct {
		begin func(*world)
		topic ids.TopicID
		start ids.Offset
	}{
		"alter":     {func(w *world) { w.alterShareOffset(7) }, topicID, 7},
		"delete":    {(*world).deleteShareGroup, topicID, ids.NoOffset},
		"subscribe": {func(w *world) { w.joinShareGroup("other") }, otherID, ids.NoOffset},
	}
	events := map[string]func(*world){
		"stays":    func(w *world) { w.lead(1) },
		"replaced": func(w *world) { w.lead(2) },
		"cut off":  (*world).loseLease,
	}
	for name, reset := range resets {
		for event, happen := range events {
			t.Run(name+"/"+event, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newShareWorld(t)
					w.apply(topic("other", otherID, 1, 1)...)
					w.leadPartition(shareID, 0, ids.NoNode)
					reset.begin(w)
					epoch := w.shareGroupEpoch() // the successor loads it from the log
					happen(w)
					w.leadPartition(shareID, 0, 1)
					k := deliverystate.Key{Group: "g", TopicID: reset.topic}
					w.shares.Initialize(k, deliverystate.State{StateEpoch: epoch, StartOffset: advanced}, func(*kerr.Error) {})
					time.Sleep(2 * lastShareRetry)
					want := ids.Offset(advanced)
					if event == "stays" {
						want = reset.start
					}
					if got := w.shareState(k).StartOffset; got != want {
						t.Errorf("the group starts at %d, want %d", got, want)
					}
				})
			})
		}
	}
}

func (w *world) shareGroupEpoch() int32 {
	result := make(chan int32, 1)
	w.groups.ShareGroupDescribe(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g"}}, func(r *kmsg.ShareGroupDescribeResponse) {
		result <- r.Groups[0].GroupEpoch
	})
	return <-result
}

func (w *world) shareState(k deliverystate.Key) deliverystate.State {
	result := make(chan deliverystate.State, 1)
	w.shares.ReadSummary(k, ids.NoEpoch, func(s deliverystate.State, err *kerr.Error) {
		if err != nil {
			w.t.Error(err)
		}
		result <- s
	})
	return <-result
}

// loseLease lets another broker take over group g without a change of this broker's metadata.
func (w *world) loseLease() {
	both := []ids.NodeID{1, 2}
	w.apply(&records.PartitionChangeRecord{PartitionID: w.groups.PartitionOf("g"), TopicID: offsetsID,
		Replicas: both, ISR: both, Leader: -2, LeaderRecoveryState: -1})
	w.replicas.HeartbeatAnswered(authority.Response{RoundTripMs: time.Hour.Milliseconds()})
}

// countingPeer counts requests, and answers none.
type countingPeer struct {
	sharePeer
	requests atomic.Int32
}

func (p *countingPeer) Do(context.Context, kmsg.Request) (kmsg.Response, error) {
	p.requests.Add(1)
	return nil, errors.New("connection lost")
}

// The share coordinator accepts every request of a new connection, so the sender must check its role after the dial.
func TestGroupCoordinatorIsReplacedDuringTheDial(t *testing.T) {
	for leader, wantSent := range map[ids.NodeID]bool{1: true, 2: false} {
		synctest.Test(t, func(t *testing.T) {
			w := newShareWorld(t)
			peer := &countingPeer{}
			connected := make(chan struct{})
			w.shares.Persister.peers.dial = func(context.Context, ids.NodeID) (Peer, error) {
				<-connected
				return peer, nil
			}
			w.leadPartition(shareID, 0, 2)
			w.deleteShareGroup()
			w.lead(leader)
			close(connected)
			time.Sleep(2 * shareRetryTime)
			if n := peer.requests.Load(); (n > 0) != wantSent {
				t.Errorf("broker %d coordinates the group, and broker 1 has sent %d requests", leader, n)
			}
		})
	}
}
