package topiccopy

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin"
)

func TestALaneAllocatesNothingPerRecord(t *testing.T) {
	const records = 1000
	source := batch.NewBuilder(batch.Options{})
	for range records {
		source.Append(1, []byte("key"), []byte("value"), []batch.Header{{Key: []byte("header")}})
	}
	v, _ := source.Bytes()
	j := &job{target: target{partitions: 1, ends: []int64{0}}, selection: selection{ranges: []admin.OffsetRange{{End: records}}, untilMs: 2}}
	l := &lane{job: j, producer: newProducer(&j.target, batch.Producer{}, 1<<30), existing: &existing{unread: []*stream{nil}}, accounted: map[int32]int64{}}
	allocations := testing.AllocsPerRun(20, func() {
		if err := l.copyBatch(t.Context(), 0, v); err != nil {
			t.Fatal(err)
		}
	})
	if added := l.producer.logs[0].open.Count(); allocations > 5 || added != 21*records {
		t.Errorf("%d records were added, with %v allocations for each %d", added, allocations, records)
	}
}
