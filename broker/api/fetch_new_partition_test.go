package api

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A follower may name a new partition before the leader knows it. If the leader learns of it while the fetch waits, the
// follower gets no error and does not name it again. Its position must be recorded nevertheless, or it would leave the ISR.
func TestFollowerKnowsANewPartitionFirst(t *testing.T) {
	n := newDataNode(t)
	create := func(name string) {
		n.apply(&records.TopicRecord{Name: name, TopicID: topicID(name)}, &records.PartitionRecord{TopicID: topicID(name), Replicas: []ids.NodeID{1, 2},
			ISR: []ids.NodeID{1, 2}, Leader: testNode, LeaderEpoch: 3, Directories: []ids.DirectoryID{{}, {}}})
	}
	c, session := n.dial(), int32(0)
	fetch := func(epoch, wait int32, topics ...string) *kmsg.FetchResponse {
		req := fetchRequest(15, "", nil)
		req.Topics, req.ReplicaState.ID, req.ReplicaState.Epoch, req.SessionID, req.SessionEpoch, req.MaxWaitMillis = nil, 2, 7, session, epoch, wait
		for _, name := range topics {
			req.Topics = append(req.Topics, fetchRequest(15, name, map[int32]int64{0: 0}).Topics...)
		}
		return do[*kmsg.FetchResponse](t, c, req)
	}
	create("old")
	session = fetch(0, 0, "old").SessionID
	got := make(chan *kmsg.FetchResponse, 1)
	go func() { got <- fetch(1, 60_000, "old", "new") }()
	n.awaitParked("old", 0)
	create("new")
	n.produceOne(n.dial(), 9, 1, "old", 0, testBatch(1, 10, batch.Options{}))
	<-got
	fetch(2, 0)
	p, err := n.replicas.Get(ids.TopicPartition{Topic: "new"})
	if err != nil {
		t.Fatal(err)
	}
	if f := p.Followers(); len(f) != 1 || f[0].End != 0 {
		t.Errorf("positions of the followers: %+v", f)
	}
}
