package integration

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The offsets of 300 partitions, each with 4,000 bytes of metadata, exceed a batch as those of 15,000 partitions do.
func TestCommitLargerThanABatch(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 300
		b := startBroker(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1")
		rig.Must(b.T, b.Create("t", partitions, 1))
		joinGroup(b) // waits for the coordinator
		metadata, p := strings.Repeat("m", 4000), b.producerOf("x", 60_000)
		commit, inTxn, fetch := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewPtrOffsetFetchRequest()
		commit.Group, commit.Topics = "large", []kmsg.OffsetCommitRequestTopic{{Topic: "t"}}
		inTxn.Version, inTxn.Group, inTxn.Topics = 5, "large", []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t"}}
		inTxn.TransactionalID, inTxn.ProducerID, inTxn.ProducerEpoch = "x", p.ProducerID, p.ProducerEpoch
		fetch.Version, fetch.Group = 7, "large"
		for i := range int32(partitions) {
			commit.Topics[0].Partitions = append(commit.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i, Offset: 1, Metadata: &metadata})
			inTxn.Topics[0].Partitions = append(inTxn.Topics[0].Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: i, Offset: 2, Metadata: &metadata})
		}
		c := b.client("x")
		allAt := func(offset int64) bool {
			resp, err := c.Do(t.Context(), fetch)
			rig.Must(b.T, err)
			n := 0
			for _, p := range resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions {
				if p.Offset == offset {
					n++
				}
			}
			return n == partitions
		}
		rig.Must(b.T, kerr.ErrorForCode(ask[*kmsg.OffsetCommitResponse](b, commit).Topics[0].Partitions[0].ErrorCode))
		resp, err := c.Do(t.Context(), inTxn)
		rig.Must(b.T, err)
		rig.Must(b.T, kerr.ErrorForCode(resp.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
		if !allAt(1) {
			t.Fatal("before the end of the transaction, not all offsets are those of the first commit")
		}
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = "x", p.ProducerID, p.ProducerEpoch, true
		rig.Must(b.T, kerr.ErrorForCode(ask[*kmsg.EndTxnResponse](b, end).ErrorCode))
		rig.Until(b.T, "all offsets are those of the transaction", func() bool { return allAt(2) })

		(&shareReader{b: b}).configure("__consumer_offsets", "max.message.bytes", "5000")
		commit.Topics[0].Partitions = commit.Topics[0].Partitions[:2]
		b.wants(kerr.UnknownServerError, kerr.ErrorForCode(ask[*kmsg.OffsetCommitResponse](b, commit).Topics[0].Partitions[0].ErrorCode))
		b.AwaitOutput("raise max.message.bytes")
	})
}
