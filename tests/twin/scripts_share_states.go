package twin

import (
	"encoding/base64"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareKey names the state of a share group in one partition.
type shareKey struct {
	Group     string
	Topic     [16]byte
	Partition int32
}

// ShareKey creates a topic with two partitions. It waits until the share-state coordinator of the
// first partition is ready.
func (r *Run) ShareKey(suffix string) shareKey {
	r.Topic(suffix, 2)
	k := shareKey{r.Name(suffix + "-group"), r.ID(suffix), 0}
	r.shareCoordinator(k)
	other := k
	other.Partition = 1
	r.shareCoordinator(other)
	return k
}

func (r *Run) shareCoordinator(k shareKey) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorType = 6, 2
	req.CoordinatorKeys = []string{fmt.Sprintf("%s:%s:%d", k.Group, base64.RawURLEncoding.EncodeToString(k.Topic[:]), k.Partition)}
	r.Eventually("share-state coordinator", func() bool {
		return r.Do(req).(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode == 0
	})
	r.Eventually("share-state coordinator loaded", func() bool {
		resp := r.Do(shareSummary(k)).(*kmsg.ReadShareGroupStateSummaryResponse)
		c := resp.Topics[0].Partitions[0].ErrorCode
		return c != 14 && c != 15 && c != 16 && c != 3
	})
}

func shareInitialize(k shareKey, epoch int32, start int64) *kmsg.InitializeShareGroupStateRequest {
	req := kmsg.NewPtrInitializeShareGroupStateRequest()
	req.GroupID = k.Group
	req.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: k.Topic, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{
		{Partition: k.Partition, StateEpoch: epoch, StartOffset: start}}}}
	return req
}

func shareRead(k shareKey, leader int32) *kmsg.ReadShareGroupStateRequest {
	req := kmsg.NewPtrReadShareGroupStateRequest()
	req.GroupID = k.Group
	req.Topics = []kmsg.ReadShareGroupStateRequestTopic{{TopicID: k.Topic, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{
		{Partition: k.Partition, LeaderEpoch: leader}}}}
	return req
}

// shareBatch contains the first offset, the last offset, the delivery state and the delivery count.
type shareBatch [4]int64

func shareWrite(k shareKey, epoch, leader int32, start int64, batches ...shareBatch) *kmsg.WriteShareGroupStateRequest {
	req := kmsg.NewPtrWriteShareGroupStateRequest()
	req.Version, req.GroupID = 1, k.Group
	p := kmsg.WriteShareGroupStateRequestTopicPartition{Partition: k.Partition, StateEpoch: epoch, LeaderEpoch: leader, StartOffset: start, DeliveryCompleteCount: int32(len(batches))}
	for _, b := range batches {
		p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
			FirstOffset: b[0], LastOffset: b[1], DeliveryState: int8(b[2]), DeliveryCount: int16(b[3])})
	}
	req.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: k.Topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p}}}
	return req
}

func shareDelete(k shareKey) *kmsg.DeleteShareGroupStateRequest {
	req := kmsg.NewPtrDeleteShareGroupStateRequest()
	req.GroupID = k.Group
	req.Topics = []kmsg.DeleteShareGroupStateRequestTopic{{TopicID: k.Topic, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: k.Partition}}}}
	return req
}

func shareSummary(k shareKey) *kmsg.ReadShareGroupStateSummaryRequest {
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	req.Version, req.GroupID = 1, k.Group
	req.Topics = []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: k.Topic, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{
		{Partition: k.Partition, LeaderEpoch: -1}}}}
	return req
}

// shareRequests contains one request per API key. The coordinator accepts these requests if the state
// has the state epoch 1 and the leader epoch 5.
var shareRequests = []struct {
	key  int16
	make func(shareKey) kmsg.Request
}{
	{83, func(k shareKey) kmsg.Request { return shareInitialize(k, 1, 10) }},
	{84, func(k shareKey) kmsg.Request { return shareRead(k, 5) }},
	{85, func(k shareKey) kmsg.Request { return shareWrite(k, 1, 5, 11, shareBatch{12, 13, 2, 1}) }},
	{86, func(k shareKey) kmsg.Request { return shareDelete(k) }},
	{87, func(k shareKey) kmsg.Request { return shareSummary(k) }},
}

// shareKeys are variants of a valid key: the key itself, and keys that the coordinator may refuse.
var shareKeys = []struct {
	name string
	of   func(shareKey) shareKey
}{
	{"state that exists", func(k shareKey) shareKey { return k }},
	{"state that does not exist", func(k shareKey) shareKey { k.Partition = 1; return k }},
	{"unknown topic", func(k shareKey) shareKey { k.Topic = [16]byte{1, 2, 3}; return k }},
	{"unknown partition", func(k shareKey) shareKey { k.Partition = 7; return k }},
	{"negative partition", func(k shareKey) shareKey { k.Partition = -1; return k }},
	{"empty group", func(k shareKey) shareKey { k.Group = ""; return k }},
}

// shareStateScripts send the requests for the share-state coordinator. Every script ends with a
// request that reads the resulting state.
func shareStateScripts() []Script {
	var out []Script
	for _, req := range shareRequests {
		for _, on := range shareKeys {
			out = append(out, Script{Key: req.key, Name: on.name, Run: func(r *Run) {
				k := r.ShareKey("t")
				r.Do(shareInitialize(k, 1, 10))
				r.Do(shareRead(k, 5))
				r.Send(req.make(on.of(k)))
				r.Send(shareSummary(k))
			}})
		}
	}
	return append(append(out, shareEpochScripts()...), shareBatchScripts()...)
}

func shareEpochScripts() []Script {
	return []Script{
		{Key: 83, Name: "state epochs", Run: func(r *Run) {
			k := r.ShareKey("t")
			for _, epoch := range []int32{0, 3, 3, 2, 4} {
				r.Send(shareInitialize(k, epoch, 20+int64(epoch)))
			}
			r.Send(shareInitialize(k, 5, -1))
			r.Send(shareSummary(k))
		}},
		{Key: 84, Name: "leader epochs", Run: func(r *Run) {
			k := r.ShareKey("t")
			r.Do(shareInitialize(k, 1, 10))
			for _, epoch := range []int32{3, 3, 2, 5, 4} {
				r.Send(shareRead(k, epoch))
			}
			r.Send(shareSummary(k))
			r.Do(shareInitialize(k, 2, 0))
			r.Send(shareSummary(k))
			r.Send(shareRead(k, 4))
			r.Send(shareRead(k, 5))
			r.Send(shareSummary(k))
		}},
		{Key: 85, Name: "epochs", Run: func(r *Run) {
			k := r.ShareKey("t")
			r.Do(shareInitialize(k, 2, 10))
			r.Do(shareRead(k, 5))
			for i, e := range [][2]int32{{2, 4}, {1, 5}, {1, 4}, {2, 5}, {3, 5}, {2, 6}} {
				r.Send(shareWrite(k, e[0], e[1], -1, shareBatch{20 + int64(i), 20 + int64(i), 0, int64(i) + 1}))
			}
			r.Send(shareRead(k, 6))
			r.Send(shareSummary(k))
		}},
		{Key: 85, Name: "no epoch", Run: func(r *Run) {
			k := r.ShareKey("t")
			r.Do(shareInitialize(k, 2, 10))
			r.Send(shareRead(k, -1))
			r.Send(shareWrite(k, 2, -1, -1, shareBatch{20, 20, 0, 1}))
			r.Send(shareWrite(k, -1, 1, -1, shareBatch{21, 21, 0, 1}))
		}},
	}
}

func shareBatchScripts() []Script {
	return []Script{
		{Key: 85, Name: "overlapping batches", Run: func(r *Run) {
			k := r.ShareKey("t")
			r.Do(shareInitialize(k, 1, 0))
			r.Do(shareRead(k, 1))
			for _, list := range [][]shareBatch{
				{{0, 9, 0, 1}, {20, 29, 2, 1}},
				{{5, 24, 4, 2}},
				{{3, 3, 2, 1}, {30, 30, 2, 1}},
				{{0, 1, 0, 0}, {8, 8, 2, 9}},
				{{40, 45, 0, 1}, {42, 43, 0, 2}},
			} {
				r.Send(shareWrite(k, 1, 1, -1, list...))
				r.Send(shareRead(k, 1))
			}
			r.Send(shareWrite(k, 1, 1, 22))
			r.Send(shareRead(k, 1))
			r.Send(shareWrite(k, 1, 1, 44, shareBatch{10, 50, 2, 1}))
			r.Send(shareRead(k, 1))
		}},
		{Key: 86, Name: "again, and then a new state", Run: func(r *Run) {
			k := r.ShareKey("t")
			r.Do(shareInitialize(k, 7, 0))
			r.Do(shareRead(k, 9))
			r.Send(shareDelete(k))
			r.Send(shareDelete(k))
			r.Send(shareInitialize(k, 1, 3))
			r.Send(shareRead(k, 2))
		}},
		{Key: 85, Name: "no partitions, no topics, many", Run: func(r *Run) {
			k := r.ShareKey("t")
			r.Do(shareInitialize(k, 1, 0))
			none := shareWrite(k, 1, 1, 0)
			none.Topics[0].Partitions = nil
			r.Send(none)
			none.Topics = nil
			r.Send(none)
			many := shareWrite(k, 1, 1, 0)
			other := k
			other.Partition = 1
			many.Topics[0].Partitions = append(many.Topics[0].Partitions, shareWrite(other, 1, 1, 0).Topics[0].Partitions[0])
			r.Send(many)
		}},
		{Key: 83, Name: "no partitions, no topics, many", Run: func(r *Run) {
			k := r.ShareKey("t")
			none := shareInitialize(k, 1, 0)
			none.Topics[0].Partitions = nil
			r.Send(none)
			none.Topics = nil
			r.Send(none)
			many := shareInitialize(k, 1, 0)
			other := k
			other.Partition = 1
			many.Topics[0].Partitions = append(many.Topics[0].Partitions, shareInitialize(other, 1, 5).Topics[0].Partitions[0])
			r.Send(many)
		}},
	}
}
