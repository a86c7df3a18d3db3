package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
)

// librdkafka works off a backlog one partition after the other. The overview has doctor's verdict.
func TestAPartitionThatWaitsForItsOwnerDoesNotStandStill(t *testing.T) {
	t.Parallel()
	const perPartition, skip = 20, "--to 2 --execute"
	c, producer := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Partitions: 2}},
		Properties: map[string]string{"offsets.topic.num.partitions": "1"}}, "")
	for i := range int32(2 * perPartition) {
		writeRecords(t, producer, "t", &kgo.Record{Partition: i % 2})
	}
	join := func() *kgo.Client {
		return kafkaClient(t, c, "", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()),
			kgo.SessionTimeout(time.Hour/2), kgo.HeartbeatInterval(50*time.Millisecond))
	}
	b, consumer := open(t, c, ""), join()
	commit := func(partition int32, next int64) {
		waitUntil(t, "the commit", func() bool { // it fails during a rebalance
			return consumer.CommitRecords(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Offset: next - 1, LeaderEpoch: -1}) == nil
		})
	}
	succeed(t, consumer.PollFetches(t.Context()).Err())
	commit(0, 1)
	commit(1, 1)

	// Either partition may have the record at which the consumer fails.
	succeed(t, c.AdvanceClock(2*time.Minute))
	b.await("/groups", "Stable No progress")
	b.await("/overview/findings", "it makes no progress", "always fails at one record").lacks(skip)

	commit(0, 2)
	b.get("/groups").has("Stable").lacks("No progress").click("g").lacks("No progress")
	b.get("/overview/findings").has("it makes progress, but 37 records wait in 2 partitions").lacks("no progress", "skip")

	// The progress of one member does not explain the standstill of another.
	second := join()
	b.await("/groups", "Stable No progress 2")
	second.Close()
	waitUntil(t, "the end of the standstill", func() bool { return strings.Contains(b.get("/groups").text(), "Stable 1") })

	commit(0, perPartition)
	b.await("/groups", "Stable No progress")
	b.await("/overview/findings", "t-1 has stayed at offset 1", "--partition 1 "+skip)
}
