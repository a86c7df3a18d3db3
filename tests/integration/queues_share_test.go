package integration

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
)

// joinShareGroup joins the share group g, waits until it has a partition of the topic t, and
// returns the topic's id.
func (b *broker) joinShareGroup(member string) [16]byte {
	b.T.Helper()
	joinGroup(b) // waits for the coordinator
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.SubscribedTopicNames = "g", member, []string{"t"}
	for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(20 * time.Millisecond) {
		resp := ask[*kmsg.ShareGroupHeartbeatResponse](b, req)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil && !kerr.IsRetriable(err) {
			b.T.Fatal(err)
		} else if err == nil {
			req.MemberEpoch, req.SubscribedTopicNames = resp.MemberEpoch, nil
		}
		if resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0 {
			return resp.Assignment.TopicPartitions[0].TopicID
		}
	}
	b.T.Fatal("the member got no partition")
	return [16]byte{}
}

func TestShareCommandAndMetrics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1", "gregor.http.listener=127.0.0.1:0",
			"group.share.record.lock.duration.ms=60000")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		set := kmsg.NewPtrIncrementalAlterConfigsRequest()
		reset := "earliest"
		set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &reset}}}}
		ask[*kmsg.IncrementalAlterConfigsResponse](b, set)
		for range 3 {
			if err := b.Client.ProduceSync(context.Background(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		reader := &shareReader{b: b, topic: b.joinShareGroup(shareMember), one: true}
		reader.fetch()
		reader.fetch(kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{AcknowledgeTypes: []int8{1}}) // accepts the first record

		ends := func(args ...string) string {
			out, err := rig.Command(t, cli.ShareCommand(), b.Address, args...)
			rig.Must(t, err)
			return out
		}
		var r share.Report
		if err := json.Unmarshal([]byte(ends("describe", "g", "-o", "json")), &r); err != nil {
			t.Fatal(err)
		}
		if len(r.Partitions) != 1 || len(r.Members) != 1 || r.State != "Stable" || r.Partitions[0].Acquired != 1 || r.Partitions[0].Archived != 0 {
			t.Errorf("%+v", r)
		}
		if text := ends("list"); !strings.Contains(text, "g      Stable") {
			t.Error(text)
		}
		if text := ends("describe", "g"); !strings.Contains(text, "OLDEST LOCK") {
			t.Error(text)
		}
		_, text := b.Page("/metrics")
		for _, want := range []string{
			`kafka_server_sharegroupmetrics_recordacknowledgements_total{ack_type="Accept"} 1`,
			`kafka_server_sharegroupmetrics_recordacknowledgements_total{ack_type="Reject"} 0`,
			`gregor_sharegroup_acquired{partition="0",sharegroup="g",topic="t"} 1`,
			`gregor_sharegroup_redeliveries_total{partition="0",sharegroup="g",topic="t"} 0`,
			`gregor_sharegroup_oldest_unacknowledged_seconds{partition="0",sharegroup="g",topic="t"} `,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("/metrics has no %s", want)
			}
		}
	})
}
