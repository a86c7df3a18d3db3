package decide

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// restartAs gives brokers the incarnation id of another software.
func restartAs(t *testing.T, e *Env, prefix string, brokers ...ids.NodeID) {
	var d Decision
	for _, id := range brokers {
		r := e.Image.Cluster.Broker(id).Record(e.mv())
		copy(r.IncarnationID[:], prefix)
		d.add(r, 0)
	}
	e.apply(t, d)
}

func TestUndeleteInAMixedCluster(t *testing.T) {
	e, id := threeBrokers(t, false)
	brokers, remove := e.Image.Topics.ByID(id).Partitions[0].Replicas, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}}
	if d, _ := DeleteTopics(e, remove); KeepsDeletedTopic(d.Records) {
		t.Error("a topic on Apache Kafka's brokers is kept")
	}
	restartAs(t, e, extensions.UndeletePrefix, brokers...)
	d, _ := DeleteTopics(e, remove)
	e.apply(t, d)
	kept, req := e.Image.Deleted(id), &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t"}}}
	field, _ := json.Marshal(Undeletion{id, kept.LeaderEpoch, make([]image.Source, kept.Partitions)})
	req.Topics[0].UnknownTags.Set(extensions.UndeleteTag, field)
	undelete := func(want *kerr.Error) {
		t.Helper()
		d, _ := CreateTopics(e, req)
		if got := kerr.TypedErrorForCode(d.Reply.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); got != want {
			t.Fatalf("%v, want %v", got, want)
		}
		e.apply(t, d)
	}
	restartAs(t, e, "apache", brokers[1])
	undelete(kerr.PolicyViolation)
	restartAs(t, e, extensions.UndeletePrefix, brokers[1])
	undelete(nil)
	d, _ = DeleteTopics(e, remove)
	e.apply(t, d)
	undelete(kerr.UnknownTopicID) // a late copy of the request
}

func TestOldestOfTooManyDeletedTopicsArePurged(t *testing.T) {
	e, id := threeBrokers(t, false)
	x := *e.Image.Topics.ByID(id)
	restartAs(t, e, extensions.UndeletePrefix, x.Partitions[0].Replicas...)
	var d Decision
	for i := range maxDeletedTopics + 1 {
		e.Wall++
		x.ID = ids.TopicID{9, byte(i >> 8), byte(i)}
		e.deleted().keepDeleted(&d, &x, false)
	}
	e.apply(t, d)
	d, wait := PurgeDeletedTopics(e)
	e.apply(t, d)
	if n := len(e.Image.DeletedIDs()); n != maxDeletedTopics || e.Image.Deleted(ids.TopicID{9}) != nil || wait != 3_600_000-maxDeletedTopics+1 {
		t.Errorf("%d topics wait, the next for %d ms", n, wait)
	}
}
