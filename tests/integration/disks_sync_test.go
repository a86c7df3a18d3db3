package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// Applications that write with acks=1 to a single node expect the record in the next end offset, as with Apache Kafka.
func TestOffsetsIncludeRecordsThatWaitForTheLeadersDisk(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := rig.NewWard(t, nil, nil)
		w.Create("t", 1, "1", 1)
		w.Put(1, "t", 0, 10)
		rig.DiskOf(w.Brokers[1], w.Brokers[1].LogDir()).SetFault(faultdisk.Fault{SyncDelay: 50 * time.Millisecond})
		w.Ask(1, w.ProduceRequest("t", 0, 1, 10))
		if end, err := w.Latest(1, "t", 0); end != 2 || err != nil {
			t.Errorf("the end offset is %d: %v", end, err)
		}
		w.Ask(1, w.ProduceRequest("t", 0, 1, 10))
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}}}
		if got := w.Ask(1, req).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.LowWatermark != 3 {
			t.Errorf("DeleteRecords: %+v", got)
		}
	})
}
