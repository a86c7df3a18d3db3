package integration

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stopCopying: a coordinator answers with an error if its follower does not copy a new record in time. With the
// default configuration, this takes five seconds.
func (n *twoNodes) stopCopying() {
	for topic, replicas := range map[string][]int32{"t": {1}, "__consumer_offsets": {1, 2}, "__share_group_state": {1, 2}} {
		n.create(topic, replicas...)
	}
	n.first.initializeShareState("x") // waits for the coordinator of share state
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Version, commit.Group, commit.Generation = 9, joinGroup(n.first).Group, -1
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}}}

	n.brokers.intercept.Store(new(interceptor(func(client string, req kmsg.Request) (kmsg.Response, bool) {
		_, fetch := req.(*kmsg.FetchRequest)
		return nil, fetch && client == "broker-2-fetcher"
	})))
	c := n.first.client("x")
	for _, req := range []kmsg.Request{commit, n.first.newShareState("y")} {
		for took := time.Hour; took > 4*time.Second; { // repeat, because the machine may be busy
			began := time.Now()
			resp, err := c.Do(n.t.Context(), req)
			if err != nil {
				n.t.Fatal(err)
			}
			took = time.Since(began)
			var code int16
			switch r := resp.(type) {
			case *kmsg.OffsetCommitResponse:
				code = r.Topics[0].Partitions[0].ErrorCode
			case *kmsg.InitializeShareGroupStateResponse:
				code = r.Topics[0].Partitions[0].ErrorCode
			}
			if err := kerr.ErrorForCode(code); err != kerr.CoordinatorNotAvailable {
				n.t.Fatalf("%s without a follower: %v", kmsg.NameForKey(req.Key()), err)
			}
		}
	}
}
