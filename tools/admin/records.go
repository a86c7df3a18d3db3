package admin

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
)

var decompressor = kgo.DefaultDecompressor()

// Records decodes an answer. next is the offset after its batches, which may be empty, aborted or markers. A damaged
// batch after good ones is no error yet, because it is the first batch of the next fetch.
func Records(a *logread.Answer) (records []*kgo.Record, next int64, _ error) {
	next = a.From.Offset
	for b, err := range a.Batches(0) {
		var part kgo.FetchPartition
		if err == nil && !b.Hidden {
			o := kgo.ProcessFetchPartitionOpts{Offset: next, Topic: a.From.Topic, Partition: a.From.Partition, DisableCRCValidation: true}
			part, o.Offset = kgo.ProcessFetchPartition(o, &kmsg.FetchResponseTopicPartition{Partition: a.From.Partition, RecordBatches: b.View}, decompressor, nil)
			if part.Err != nil || o.Offset < int64(b.NextOffset()) { // kgo stops without an error at a record that it cannot decode
				err = logread.Permanent(cmp.Or(part.Err, batch.ErrInvalid))
			}
		}
		if err != nil && next == a.From.Offset {
			return nil, next, err
		} else if err != nil {
			break
		}
		records, next = append(records, part.Records...), int64(b.NextOffset())
	}
	return records, next, nil
}
