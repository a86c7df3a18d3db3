package groupcoord

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// stoppedQueue is the share group g. It has no members, and the start offset 5 in the only partition of topic u.
type stoppedQueue struct {
	*subscriber
	isQueue bool
	closed  string // a topic
}

type closedTopics struct {
	Topics
	closed *string
}

func (c closedTopics) MirrorSource(name string) string {
	if name == *c.closed {
		return "source"
	}
	return ""
}

func withStoppedQueue(t *testing.T, test func(*stoppedQueue)) {
	synctest.Test(t, func(t *testing.T) {
		q := &stoppedQueue{subscriber: newSubscriber(t, "")}
		defer q.h.close()
		q.failOver(func() {
			q.h.svc.share.IsQueue = func(string) bool { return q.isQueue }
			q.h.svc.topics = closedTopics{q.h.topics, &q.closed}
		})
		q.must("alter", ask(q.h.svc.AlterShareGroupOffsets, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g",
			Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "u",
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 5}}}}}).ErrorCode)
		q.configure(true)
		test(q)
	})
}

func (q *stoppedQueue) configure(isQueue bool) {
	q.isQueue = isQueue
	q.h.svc.OwnSettingsChanged("g")
	synctest.Wait()
}

func (q *stoppedQueue) deleteTopic() {
	id := q.h.topics["u"].id
	delete(q.h.topics, "u")
	q.h.svc.TopicsDeleted([]DeletedTopic{{Name: "u", ID: id}})
	synctest.Wait()
}

func (q *stoppedQueue) deleteOffsets() {
	r := ask(q.h.svc.DeleteShareGroupOffsets, &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g",
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "u"}}})
	q.must("delete", r.ErrorCode|r.Topics[0].ErrorCode)
}

// wantStarts checks the start offsets in topic u. A partition without a state has a dash.
func (q *stoppedQueue) wantStarts(want string) {
	q.h.wait(1)
	got := ""
	for p := range q.h.topics["u"].n {
		if state, exists := q.h.states.states[deliverystate.Key{Group: "g", TopicID: q.h.topics["u"].id, Partition: p}]; exists {
			got += fmt.Sprint(state.StartOffset)
		} else {
			got += "-"
		}
	}
	if got != want {
		q.t.Fatalf("the start offsets are %q, want %q", got, want)
	}
}

func TestStoppedQueueStartsNewPartitions(t *testing.T) {
	for name, test := range map[string]func(*stoppedQueue){
		"added": func(q *stoppedQueue) {
			q.h.addPartition("u")
			q.wantStarts("50")
			q.failOver(func() { q.h.addPartition("u") })
			q.wantStarts("500")
		},
		"created again": func(q *stoppedQueue) {
			q.h.createTopic("u", 2)
			q.wantStarts("00")
			q.deleteTopic()
			q.idle(3 * hourMs)
			q.failOver(func() { q.h.createTopic("u", 3) })
			q.wantStarts("000")
		},
		"the state cannot be stored at first": func(q *stoppedQueue) {
			q.h.states.fail = kerr.CoordinatorNotAvailable
			q.h.addPartition("u")
			q.wantStarts("5-")
			q.h.states.fail = nil
			q.h.wait(int64(q.h.svc.cfg.ShareHeartbeatInterval))
			q.wantStarts("50")
		},
		"a worker of another topic": func(q *stoppedQueue) {
			q.must("join", (&shareClient{h: q.h, id: "a"}).heartbeat())
			q.h.createTopic("u", 1)
			q.wantStarts("0")
		},
		"no queue": func(q *stoppedQueue) {
			q.configure(false)
			q.h.addPartition("u")
			q.wantStarts("5-")
			q.configure(true)
			q.wantStarts("50")
		},
		"Kafka's policy": func(q *stoppedQueue) {
			q.h.policy.StartsLikeKafka = true
			q.h.addPartition("u")
			q.wantStarts("50")
			q.h.createTopic("u", 1)
			q.wantStarts("-")
		},
		"closed": func(q *stoppedQueue) {
			q.closed = "u"
			q.h.addPartition("u")
			q.wantStarts("5-")
			q.closed = ""
			q.idle(sweepMs)
			q.wantStarts("50")
		},
		"restored": func(q *stoppedQueue) {
			q.deleteTopic()
			q.h.topics["u"], q.h.createdAt = catalogEntry{ids.TopicID{1}, 1}, map[string]ids.Offset{"u": ids.NoOffset}
			q.idle(sweepMs)
			q.h.addPartition("u")
			q.wantStarts("--")
		},
		"deleted offsets": func(q *stoppedQueue) {
			q.h.addPartition("u")
			q.deleteOffsets()
			q.wantStarts("--")
			q.h.createTopic("u", 1)
			q.wantStarts("-")
		},
		"deleted offsets of a deleted topic": func(q *stoppedQueue) {
			q.deleteTopic()
			q.deleteOffsets()
			q.h.createTopic("u", 1)
			q.wantStarts("-")
		},
		"deleted group": func(q *stoppedQueue) {
			q.h.addPartition("u")
			q.must("delete", ask(q.h.svc.DeleteGroups, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).Groups[0].ErrorCode)
			q.wantStarts("--")
			q.h.createTopic("u", 1)
			q.wantStarts("-")
		},
	} {
		t.Run(name, func(t *testing.T) { withStoppedQueue(t, test) })
	}
}
