package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

const (
	release = 2
	reject  = 3
)

// acknowledge acknowledges one record.
func (r *shareReader) acknowledge(offset int64, kind int8) {
	r.b.T.Helper()
	r.acknowledgeRange(offset, offset, kind)
}

func (r *shareReader) acknowledgeRange(offset, last int64, kind int8) {
	r.b.T.Helper()
	id, group := shareMember, "g"
	part := kmsg.NewShareAcknowledgeRequestTopicPartition()
	part.AcknowledgementBatches = []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: offset, LastOffset: last, AcknowledgeTypes: []int8{kind}}}
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &id, r.epoch
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: r.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{part}}}
	r.epoch++
	resp := ask[*kmsg.ShareAcknowledgeResponse](r.b, req)
	if resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		r.b.T.Fatalf("the acknowledgement of record %d: %+v", offset, resp)
	}
}

// finished() waits until the group has finished all records before an offset.
func (r *shareReader) finished(end int64) {
	r.b.T.Helper()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
	for range rig.Attempts(2 * time.Minute) {
		g := ask[*kmsg.DescribeShareGroupOffsetsResponse](r.b, req).Groups[0]
		if len(g.Topics) > 0 && g.Topics[0].Partitions[0].StartOffset >= end {
			return
		}
	}
	r.b.T.Fatalf("the group does not finish the records before %d", end)
}

// deadLetter returns the next record of a dead-letter topic as text.
func deadLetter(cl *kgo.Client) string {
	r := cl.PollFetches(cl.Context()).Records()[0]
	out := fmt.Sprintf("%s=%s", r.Key, r.Value)
	for _, h := range r.Headers {
		if h.Key != jobformat.TopicIDHeader && h.Key != jobformat.SeriesHeader { // ids are random
			out += fmt.Sprintf(" %s=%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
		}
	}
	return out
}

func deadLetterReader(b *broker, topic string) *kgo.Client {
	cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond), kgo.WithContext(b.T.Context()))
	if err != nil {
		b.T.Fatal(err)
	}
	b.T.Cleanup(cl.Close)
	return cl
}

// startDeadLetters starts a broker with topic t and a member of share group g. The argument topic is
// the dead-letter topic of the group.
func startDeadLetters(t *testing.T, topic string, properties ...string) *shareReader {
	b := startBroker(t, append(properties, "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1")...)
	if err := b.Create("t", 1, 1); err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": topic} {
		if err := b.groupConfig(key, value); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
	}
	return &shareReader{b: b, topic: b.joinShareGroup(shareMember)}
}

// next() writes a new record to the topic, waits until the member has acquired the record, and returns
// its offset.
func (r *shareReader) next() int64 {
	record, err := r.b.Client.ProduceSync(r.b.T.Context(), &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte("v"),
		Headers: []kgo.RecordHeader{{Key: "own", Value: []byte("1")}, {Key: "__dlq.errors.topic", Value: []byte("forged")}}}).First()
	if err != nil {
		r.b.T.Fatal(err)
	}
	if got := r.fetch().AcquiredRecords[0].FirstOffset; got != record.Offset {
		r.b.T.Fatalf("acquired record %d, want %d", got, record.Offset)
	}
	return record.Offset
}

// configure sets a configuration key of a topic.
func (r *shareReader) configure(topic, key, value string) {
	r.b.T.Helper()
	resp, err := kadm.NewClient(r.b.Client).AlterTopicConfigs(r.b.T.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	if err != nil || resp[0].Err != nil {
		r.b.T.Fatal(err, resp)
	}
}

// A rejected record is written to the dead-letter topic only if the configuration of that topic
// permits it. Until then, and while the write fails, the letter waits.
func TestRejectedRecordsGoToTheDeadLetterTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startDeadLetters(t, "dlq.g")
		if err := r.b.Create("dlq.g", 1, 1); err != nil {
			t.Fatal(err)
		}
		r.acknowledge(r.next(), reject)
		r.awaitLetterError("does not take dead letters")
		r.configure("dlq.g", "min.insync.replicas", "2")
		r.configure("dlq.g", "errors.deadletterqueue.group.enable", "true")
		r.configure("dlq.g", "min.insync.replicas", "1")
		want := "= topic=t partition=0 offset=0 group=g delivery.count=1 message=Offset rejected by client."
		if got := deadLetter(deadLetterReader(r.b, "dlq.g")); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		r.finished(1)
	})
}

// The broker creates the dead-letter topic. After the last permitted delivery of a record, it copies
// the complete record to this topic.
func TestUndeliverableRecordsAreCopied(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startDeadLetters(t, "dead.g", "errors.deadletterqueue.auto.create.topics.enable=true", "errors.deadletterqueue.topic.name.prefix=dead.",
			"group.share.delivery.count.limit=2")
		if err := r.b.groupConfig("errors.deadletterqueue.copy.record.enable", "true"); err != nil {
			t.Fatal(err)
		}
		r.acknowledge(r.next(), release)
		r.fetch()
		r.acknowledge(0, release)
		want := "k=v own=1 topic=t partition=0 offset=0 group=g delivery.count=2 message=Offset delivery count exceeded the threshold."
		if got := deadLetter(deadLetterReader(r.b, "dead.g")); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		r.finished(1)
	})
}

// The broker creates no topic without the prefix, or a member could create any topic by rejecting records.
func TestDeadLetterTopicWithoutThePrefix(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startDeadLetters(t, "other", "errors.deadletterqueue.auto.create.topics.enable=true", "gregor.http.listener=127.0.0.1:0")
		r.acknowledge(r.next(), reject)
		r.awaitLetterError("the topic other does not exist")
		rig.Must(t, r.b.Create("other", 1, 1))
		r.configure("other", "errors.deadletterqueue.group.enable", "true")
		r.finished(1)
		r.awaitLetterCounts(1, 0, 0)

		admin, key := kadm.NewClient(r.b.Client), "errors.deadletterqueue.topic.name.prefix"
		_, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: new("dlq.")}})
		rig.Must(t, err)
		r.acknowledge(r.next(), reject)
		r.awaitLetterError(`must begin with "dlq."`)
		if err := r.b.groupConfig("errors.deadletterqueue.topic.name", "another"); err == nil {
			t.Error("a name without the configured prefix is accepted")
		}
		_, err = admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: key}})
		rig.Must(t, err)
		r.awaitLetterCounts(2, 0, 0)
	})
}

// awaitLetterError waits until the leader names a cause for which letters wait.
func (r *shareReader) awaitLetterError(cause string) {
	r.b.T.Helper()
	rig.Until(r.b.T, "the letters wait: "+cause, func() bool {
		_, stats := r.describe()
		return len(stats) > 0 && strings.Contains(stats[0].DeadLetterError, cause)
	})
}
