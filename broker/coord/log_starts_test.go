package coord

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// startPeer leads t-2, whose first offset is 20.
type startPeer struct {
	forgettablePeer
	hangs atomic.Bool
}

func (*startPeer) Close() error { return nil }

func (p *startPeer) Do(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
	if p.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(time.Millisecond)
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: 2, Offset: 20}}}}}, nil
}

// follow makes this broker a follower of t-2 that is in sync.
func (w *world) follow(leader Peer) {
	w.peer = leader
	w.apply(&records.PartitionChangeRecord{PartitionID: 2, TopicID: topicID, Leader: 2, LeaderRecoveryState: -1,
		Replicas: []ids.NodeID{1, 2}, ISR: []ids.NodeID{1, 2}, Directories: make([]ids.DirectoryID, 2)})
}

// assign returns how long the assignment of t-2 waits.
func (w *world) assign() time.Duration {
	began, done := time.Now(), make(chan struct{})
	w.groups.learnStarts("g", []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{2}}}, func() { close(done) })
	<-done
	return time.Since(began)
}

func TestOffsetIsNotRaisedToTheStartOfAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.groups.Close()
		w.commit(10)
		tp := ids.TopicPartition{Topic: "t", Partition: 2}
		if _, _, err := w.replicas.ListOffset(tp, replica.Latest, replica.Uncommitted, ids.NoEpoch); err != nil { // opens the log
			t.Fatal(err)
		}
		log, _, _ := w.logs.Partition(tp)
		if err := log.TruncateFullyAndStartAt(100); err != nil {
			t.Fatal(err)
		}
		w.want(100, 0)
		w.follow(&startPeer{})
		w.want(10, 0)
		w.assign()
		w.want(20, 0)
	})
}

func TestSilentLeaderDelaysOneAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader := newWorld(t), &startPeer{}
		defer w.groups.Close()
		w.follow(leader)
		for i, step := range []struct {
			hangs bool
			wait  time.Duration
		}{{true, logStartTimeout}, {true, 0}, {true, 0}, {false, 0}, {false, time.Millisecond}} {
			leader.hangs.Store(step.hangs)
			if got := w.assign(); got != step.wait {
				t.Errorf("assignment %d waits %v, want %v", i, got, step.wait)
			}
			time.Sleep(2 * logStartTimeout)
		}
	})
}
