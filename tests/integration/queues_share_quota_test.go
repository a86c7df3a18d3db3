package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A member gets what its quota allows in one window, or one batch. It then gets no more, but can acknowledge.
func TestShareMemberBeyondItsQuotaCanAcknowledge(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startShareGroup(t)
		rig.Must(r.b.T, r.b.groupConfig("share.auto.offset.reset", "earliest"))
		for range 5 {
			r.sendBatch(batch.None, nil, make([]byte, 100_000))
		}
		r.b.SetQuota("consumer_byte_rate", 1000, "client-id", "worker")
		c := r.b.client("worker")
		fetch := func(epoch int32, acks ...kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) (kmsg.ShareFetchResponseTopicPartition, int32) {
			req := r.fetchOf(shareMember, epoch, 0, 20_000)
			req.Topics[0].Partitions[0].AcknowledgementBatches = acks
			resp, err := c.Do(t.Context(), req)
			rig.Must(r.b.T, err)
			return resp.(*kmsg.ShareFetchResponse).Topics[0].Partitions[0], resp.(*kmsg.ShareFetchResponse).ThrottleMillis
		}
		if p, pause := fetch(0); len(p.AcquiredRecords) != 1 || p.AcquiredRecords[0].LastOffset != 0 || pause == 0 || pause > 500 {
			t.Fatalf("acquired %+v, with a pause of %d ms", p.AcquiredRecords, pause)
		}
		p, pause := fetch(1, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{AcknowledgeTypes: []int8{1}})
		if p.AcknowledgeErrorCode != 0 || len(p.AcquiredRecords) > 0 || pause <= 500 || pause > 10_000 {
			t.Fatalf("error %d, acquired %+v, with a pause of %d ms", p.AcknowledgeErrorCode, p.AcquiredRecords, pause)
		}
	})
}

func TestSmallProducerPausesAtMostForTheWindow(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		rig.Must(b.T, b.Create("t", 1, 1))
		b.SetQuota("producer_byte_rate", 20_000, "client-id", "shop")
		var pause int32
		for _, size := range []int{400_000, 400_000, 400_000, 10} {
			resp, err := b.client("shop").Do(t.Context(), produceRequest(t, size))
			rig.Must(b.T, err)
			pause = resp.(*kmsg.ProduceResponse).ThrottleMillis
		}
		if pause > 11_000 {
			t.Errorf("a pause of %d ms for 10 bytes", pause)
		}
	})
}
