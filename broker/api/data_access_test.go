package api

import (
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// allowOnly gives the clients of a node only the permissions in the list.
func allowOnly(allowed ...image.ACL) func(*dataNode) {
	return func(n *dataNode) {
		rules, err := authz.New("", false)
		if err != nil {
			n.t.Fatal(err)
		}
		var changes []image.Change[*image.ACL]
		for i, a := range allowed {
			a.ID, a.Principal, a.Host = ids.UUID{byte(i)}, "User:*", "*"
			a.PatternType, a.Permission = int8(kmsg.ACLResourcePatternTypeLiteral), int8(kmsg.ACLPermissionTypeAllow)
			changes = append(changes, image.Change[*image.ACL]{New: &a})
		}
		rules = rules.Apply(changes)
		n.access = &Authorizer{Rules: func() *authz.Rules { return rules }}
	}
}

func mayOnTopic(name string, op kmsg.ACLOperation) image.ACL {
	return image.ACL{ResourceType: int8(kmsg.ACLResourceTypeTopic), ResourceName: name, Operation: int8(op)}
}

// TestRecordsOfTopicThatIsBeingDeleted reads the second partition of a topic after the first partition was
// removed. At this moment the metadata no longer contains the topic.
func TestRecordsOfTopicThatIsBeingDeleted(t *testing.T) {
	group := image.ACL{ResourceType: int8(kmsg.ACLResourceTypeGroup), ResourceName: "g", Operation: int8(opRead)}
	n := newDataNode(t, allowOnly(mayOnTopic("t", opWrite), group))
	c, m := n.dial(), n.member("m")
	var fetched kmsg.FetchResponseTopicPartition
	var shared kmsg.ShareFetchResponseTopicPartition
	n.replicas.OnLeadership("t", func(partition int32, leader bool, _ ids.LeaderEpoch) {
		if leader || partition != 0 {
			return
		}
		fetched = do[*kmsg.FetchResponse](t, c, fetchRequest(13, "t", map[int32]int64{0: 0, 1: 0})).Topics[0].Partitions[1]
		req := m.request()
		req.Topics[0].Partitions[0].Partition = 1
		shared = m.fetch(req)
	})
	n.apply(&records.FeatureLevelRecord{Name: "share.version", FeatureLevel: 1})
	n.group("share.auto.offset.reset", "earliest")
	n.topic("t", 2)
	n.produceOne(c, 9, 1, "t", 1, testBatch(1, 1, batch.Options{}))
	n.apply(removeTopic("t"))
	if fetched.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(fetched.RecordBatches) > 0 {
		t.Errorf("Fetch: %+v", fetched)
	}
	if shared.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(shared.Records) > 0 {
		t.Errorf("ShareFetch: %+v", shared)
	}
}

// TestRefusedFollowerReplacesNoSession fetches as a follower without CLUSTER_ACTION. Only the sessions of
// followers may replace the recent session of a consumer.
func TestRefusedFollowerReplacesNoSession(t *testing.T) {
	n := newDataNode(t, allowOnly(mayOnTopic("t", opRead)), func(n *dataNode) { n.slots = 1 })
	n.topic("t", 1)
	c := n.dial()
	fetch := func(version int16, replica, session, epoch int32) *kmsg.FetchResponse {
		req := fetchRequest(version, "t", map[int32]int64{0: 0})
		req.ReplicaID, req.SessionID, req.SessionEpoch = replica, session, epoch
		if version >= 15 {
			req.ReplicaState.ID = replica
		}
		return do[*kmsg.FetchResponse](t, c, req)
	}
	consumer := fetch(13, -1, 0, 0)
	for _, version := range []int16{13, 18} {
		if r := fetch(version, 5, 0, 0); r.SessionID != 0 || r.Topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
			t.Errorf("a client without CLUSTER_ACTION: %+v", r)
		}
	}
	if r := fetch(13, -1, consumer.SessionID, 1); r.ErrorCode != 0 || r.SessionID == 0 {
		t.Errorf("the consumer's session: %+v", r)
	}
}

func TestWaitingFetchesGetNoRecordsAfterTheirACLIsRemoved(t *testing.T) {
	group := image.ACL{ResourceType: int8(kmsg.ACLResourceTypeGroup), ResourceName: "g", Operation: int8(opRead)}
	var rules atomic.Pointer[authz.Rules]
	allow := func(list ...image.ACL) {
		n := &dataNode{t: t}
		allowOnly(append(list, group, mayOnTopic("t", opWrite))...)(n)
		rules.Store(n.access.Rules())
	}
	for name, fetch := range map[string]func(*dataNode) []byte{
		"Fetch": func(n *dataNode) []byte {
			req := fetchRequest(13, "t", map[int32]int64{0: 0})
			req.MaxWaitMillis = 60_000
			return do[*kmsg.FetchResponse](t, n.dial(), req).Topics[0].Partitions[0].RecordBatches
		},
		"ShareFetch": func(n *dataNode) []byte {
			m := n.member("m")
			return m.fetch(m.request()).Records
		},
	} {
		allow(mayOnTopic("t", opRead))
		n := newDataNode(t, func(n *dataNode) { n.access = &Authorizer{Rules: rules.Load} })
		n.apply(&records.FeatureLevelRecord{Name: "share.version", FeatureLevel: 1})
		n.group("share.auto.offset.reset", "earliest")
		n.topic("t", 1)
		got := make(chan []byte, 1)
		go func() { got <- fetch(n) }()
		n.awaitParked("t", 0)
		allow()
		n.produceOne(n.dial(), 9, -1, "t", 0, testBatch(1, 10, batch.Options{}))
		if len(<-got) > 0 {
			t.Errorf("%s has got a record", name)
		}
	}
}
