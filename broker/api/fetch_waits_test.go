package api

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each test case is a fetch that must be answered at once, although its MaxWait is long.
func TestFetchesThatDoNotWait(t *testing.T) {
	n := newDataNode(t)
	n.topic("t", 2)
	n.topic("none-here", 1, 2)
	c := n.dial()
	n.produceOne(c, 9, -1, "t", 0, testBatch(3, 10, batch.Options{}))
	for name, change := range map[string]func(*kmsg.FetchRequest){
		"nothing is asked": func(q *kmsg.FetchRequest) { q.Topics = nil },
		"nothing is known": func(q *kmsg.FetchRequest) {
			q.Topics[0].Partitions[0].Partition, q.Topics[0].Partitions[1].Partition = 7, 8
		},
		"an error beside nothing": func(q *kmsg.FetchRequest) { q.Topics[0].Partitions[1].FetchOffset = 99 },
		"led by another": func(q *kmsg.FetchRequest) {
			q.Topics[0].Topic = "none-here"
			q.Topics[0].Partitions = q.Topics[0].Partitions[:1]
		},
		"a log that diverges": func(q *kmsg.FetchRequest) { q.Topics[0].Partitions[0].LastFetchedEpoch = 9 },
		"a minimum above the limit": func(q *kmsg.FetchRequest) {
			q.Topics[0].Partitions[0].FetchOffset, q.MinBytes, q.MaxBytes = 0, 1<<20, 50
		},
		"no minimum": func(q *kmsg.FetchRequest) { q.MinBytes = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			req := fetchRequest(12, "t", map[int32]int64{0: 3, 1: 0})
			req.MaxWaitMillis = 60_000
			change(req)
			do[*kmsg.FetchResponse](t, c, req)
		})
	}
}

// A fetch waits for records although one of its partitions is unknown, as in Kafka.
func TestFetchWaitsBesideAnUnknownPartition(t *testing.T) {
	n := newDataNode(t)
	n.topic("t", 1)
	c, producer := n.dial(), n.dial()
	req := fetchRequest(12, "t", map[int32]int64{0: 0, 1: 0})
	req.MaxWaitMillis = 60_000
	got := make(chan *kmsg.FetchResponse, 1)
	go func() { got <- do[*kmsg.FetchResponse](t, c, req) }()
	n.awaitParked("t", 0)
	n.produceOne(producer, 9, -1, "t", 0, testBatch(1, 10, batch.Options{}))
	if p := (<-got).Topics[0].Partitions; len(batches(t, p[0].RecordBatches)) != 1 || p[1].ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Fatalf("%+v", p)
	}
}

// awaitParked waits until a request waits for an event of a partition. The fetch of a follower's
// session follows the partition before it reads it, so awaitParked also waits for the end of the read.
func (n *dataNode) awaitParked(topic string, partition int32) {
	n.t.Helper()
	n.awaitParkedFetches(topic, partition, 1)
}

func (n *dataNode) awaitParkedFetches(topic string, partition int32, count int) {
	n.t.Helper()
	p, err := n.replicas.Get(ids.TopicPartition{Topic: topic, Partition: partition})
	if err != nil {
		n.t.Fatal(err)
	}
	stacks := make([]byte, 1<<20)
	reads := func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("api.(*fetch).handle("))
	}
	for i := 0; p.Waiters.Len() < count || reads(); i++ {
		if i == 10_000 {
			n.t.Fatal("no fetch waits")
		}
		time.Sleep(time.Millisecond)
	}
}

// A follower may learn of a new leader epoch before the leader. Its fetch then waits for the leader's
// metadata. The response must not contain an error, because Apache Kafka's followers pause for a
// second after an error.
func TestFollowerWaitsForTheLeadersMetadata(t *testing.T) {
	n := newDataNode(t)
	n.apply(&records.TopicRecord{Name: "t", TopicID: topicID("t")}, &records.PartitionRecord{TopicID: topicID("t"), Replicas: []ids.NodeID{1, 2},
		ISR: []ids.NodeID{1, 2}, Leader: testNode, LeaderEpoch: 3, Directories: []ids.DirectoryID{{}, {}}})
	c, epoch := n.dial(), int32(3)
	for _, session := range []int32{-1, 0, 1} { // no session, a new one, an existing one
		epoch++
		req := fetchRequest(15, "t", map[int32]int64{0: 0})
		req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch, req.MaxWaitMillis = -1, 2, 7, 60_000
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
		if req.SessionEpoch = session; session == 1 {
			first := fetchRequest(15, "t", nil)
			first.SessionEpoch, first.ReplicaState.ID = 0, 2
			req.SessionID = do[*kmsg.FetchResponse](t, c, first).SessionID
		}
		got := make(chan *kmsg.FetchResponse, 1)
		go func() { got <- do[*kmsg.FetchResponse](t, c, req) }()
		n.awaitParked("t", 0)
		n.apply(&records.PartitionChangeRecord{TopicID: topicID("t"), Leader: testNode, LeaderRecoveryState: -1})
		if r := <-got; r.ErrorCode != 0 || len(r.Topics) == 1 && r.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("session epoch %d: %+v", session, r)
		}
		if session == 1 { // the follower does not name the partition again, and its position must be recorded nevertheless
			next := fetchRequest(15, "t", nil)
			next.ReplicaID, next.ReplicaState.ID, next.ReplicaState.Epoch, next.SessionID, next.SessionEpoch = -1, 2, 7, req.SessionID, 2
			next.Topics, next.MaxWaitMillis = nil, 0
			do[*kmsg.FetchResponse](t, c, next)
			p, err := n.replicas.Get(ids.TopicPartition{Topic: "t"})
			if err != nil {
				t.Fatal(err)
			}
			if f := p.Followers(); len(f) != 1 || f[0].End != 0 {
				t.Errorf("positions of the followers: %+v", f)
			}
		}
	}
}

// A waiting fetch is answered when one of its topics is deleted.
func TestHeldFetchLosesOneOfItsTopics(t *testing.T) {
	for _, version := range []int16{12, 13} {
		n := newDataNode(t)
		n.topic("gone", 1)
		n.topic("stays", 1)
		c := n.dial()
		req := fetchRequest(version, "gone", map[int32]int64{0: 0})
		req.Topics = append(req.Topics, fetchRequest(version, "stays", map[int32]int64{0: 0}).Topics...)
		req.MaxWaitMillis, req.IsolationLevel = 60_000, 1
		got := make(chan *kmsg.FetchResponse, 1)
		go func() { got <- do[*kmsg.FetchResponse](t, c, req) }()
		n.awaitParked("stays", 0)
		n.apply(removeTopic("gone"))
		r := <-got
		if p := r.Topics[0].Partitions[0]; p.ErrorCode != kerr.UnknownTopicOrPartition.Code || r.Topics[1].Partitions[0].ErrorCode != 0 {
			t.Fatalf("version %d: %+v", version, r)
		}
	}
}

// A fetch from an older segment returns the rest of the segment even if it is less than MinBytes,
// because nothing more is appended to that segment.
func TestFetchAtTheEndOfASegment(t *testing.T) {
	n := newDataNode(t)
	n.topic("t", 1)
	n.apply(&records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: "t", Name: "internal.segment.bytes", Value: kmsg.StringPtr("2000")})
	c := n.dial()
	for range 3 {
		n.produceOne(c, 9, -1, "t", 0, testBatch(1, 1200, batch.Options{}))
	}
	for _, isolation := range []int8{0, 1} {
		for at := range int64(2) {
			req := fetchRequest(12, "t", map[int32]int64{0: at})
			req.MaxWaitMillis, req.MinBytes, req.IsolationLevel = 60_000, 1300, isolation
			p := do[*kmsg.FetchResponse](t, c, req).Topics[0].Partitions[0]
			if got := batches(t, p.RecordBatches); len(got) != 1 || int64(got[0].BaseOffset()) != at {
				t.Fatalf("from %d: %d batches", at, len(got))
			}
		}
	}
}

// If a size limit has left out records, the response is sent at once, even if it has less than
// MinBytes. The reason is that complete batches rarely fill a limit exactly.
func TestFetchCutOffByALimitDoesNotWait(t *testing.T) {
	n := newDataNode(t)
	n.topic("t", 3)
	c := n.dial()
	for i := range int32(2) {
		for range 4 {
			n.produceOne(c, 9, -1, "t", i, testBatch(1, 1000, batch.Options{}))
		}
	}
	for name, limits := range map[string]struct{ max, partition, want int32 }{
		"of a partition":                 {1 << 20, 2500, 4},
		"of the request":                 {2500, 1 << 20, 2},
		"of the request, in partition 1": {5500, 1 << 20, 5},
	} {
		for _, isolation := range []int8{0, 1} {
			req := fetchRequest(12, "t", map[int32]int64{0: 0, 1: 0, 2: 0})
			req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel = 60_000, limits.max, limits.max, isolation
			got := int32(0)
			for i := range req.Topics[0].Partitions {
				req.Topics[0].Partitions[i].PartitionMaxBytes = limits.partition
			}
			for _, p := range do[*kmsg.FetchResponse](t, c, req).Topics[0].Partitions {
				got += int32(len(batches(t, p.RecordBatches)))
			}
			if got != limits.want {
				t.Errorf("limit %s: %d batches, want %d", name, got, limits.want)
			}
		}
	}
}

// Leadership may end after a fetch has read a partition and before the fetch waits for changes.
// Nothing wakes the fetch in this case, so it must detect the change itself.
func TestLeadershipEndsBeforeAFetchWaits(t *testing.T) {
	n := newDataNode(t)
	n.topic("t", 1)
	p, err := n.replicas.Get(ids.TopicPartition{Topic: "t"})
	if err != nil {
		t.Fatal(err)
	}
	o := replica.ReadOptions{CurrentEpoch: 3, LastFetchedEpoch: ids.NoEpoch}
	res, err := p.Read(o)
	if err != nil || p.Moved(&o, &res) {
		t.Fatalf("moved for no reason, or %v", err)
	}
	n.apply(&records.PartitionChangeRecord{TopicID: topicID("t"), Leader: testNode, LeaderRecoveryState: -1, ISR: []ids.NodeID{testNode}})
	if !p.Moved(&o, &res) {
		t.Error("a new epoch is not noticed")
	}
	if o.CurrentEpoch = ids.NoEpoch; p.Moved(&o, &res) {
		t.Error("who names no epoch does not mind it")
	}
	n.apply(removeTopic("t"))
	if !p.Moved(&o, &res) {
		t.Error("deletion is not noticed")
	}
}

// When a connection is closed, its waiting fetch is notified only once. If the fetch is reading at
// that moment, it must not wait again after the read.
func TestFetchDoesNotWaitAfterItsConnection(t *testing.T) {
	w := wait.New(1, func(wait.Reason) {})
	w.Start(time.Hour)
	w.Fire(wait.Enough)
	f := &fetchCall{}
	f.waiter.Store(w)
	f.answerNow(conn.Closed)
	if !f.last.Load() {
		t.Error("the next look may wait again")
	}
}

// A fetch that finds no memory to wait is throttled. The memory returns with a response, and with the end of a connection.
func TestWaitingFetchesShareTheirMemory(t *testing.T) {
	const partitions = 2 * freePartitions
	n := newDataNode(t, func(n *dataNode) { n.fetch.WaitingBytes = partitions * waitingPartitionBytes })
	request := func(topic string, size, waitMs int32) *kmsg.FetchRequest {
		offsets := map[int32]int64{}
		for p := range size {
			offsets[p] = 0
		}
		req := fetchRequest(12, topic, offsets)
		req.MaxWaitMillis = waitMs
		return req
	}
	n.topic("idle", partitions)
	throttled := func(size, waitMs int32) bool {
		return do[*kmsg.FetchResponse](t, n.dial(), request("idle", size, waitMs)).ThrottleMillis > 0
	}
	for _, end := range []string{"answered", "closed"} {
		n.topic(end, partitions)
		c := n.dial()
		go func() { _, _ = c.Do(t.Context(), request(end, partitions, 600_000)) }()
		n.awaitParked(end, 0)
		if !throttled(partitions, 60_000) || throttled(freePartitions, 50) {
			t.Fatal("only the large fetch must be throttled")
		}
		if end == "closed" {
			c.Close()
		} else {
			n.produceOne(n.dial(), 9, -1, end, 0, testBatch(1, 10, batch.Options{}))
		}
		for i := 0; throttled(partitions, 100); i++ {
			if time.Sleep(20 * time.Millisecond); i == 500 {
				t.Fatalf("a fetch that was %s keeps its memory", end)
			}
		}
	}
}
