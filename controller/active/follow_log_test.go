package active

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestRecordsOfApacheKafkaGetTheirCreationOffsets(t *testing.T) {
	created, grown := ids.TopicID{1}, ids.TopicID{2}
	topic, copied := &records.TopicRecord{TopicID: created}, &records.TopicRecord{CreatedAt: ids.NoOffset}
	first, added := &records.PartitionRecord{TopicID: created}, &records.PartitionRecord{TopicID: grown}
	mirrored := &records.PartitionRecord{TopicID: grown, AddedAt: ids.NoOffset}
	dates := creationDates{batch: 7}
	for _, r := range []records.Record{topic, first, copied, added, mirrored} {
		dates.fill(r)
	}
	got := [...]ids.Offset{topic.CreatedAt, first.AddedAt, copied.CreatedAt, added.AddedAt, mirrored.AddedAt}
	if want := [...]ids.Offset{7, 0, ids.NoOffset, 7, ids.NoOffset}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
