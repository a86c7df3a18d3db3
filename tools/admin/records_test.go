package admin

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"strconv"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// The old messages include lz4 in format 0, which kgo refuses. The batch after them has fewer records than it says.
func TestRecordsOfOldFormatsBeforeADamagedBatch(t *testing.T) {
	old, err := os.ReadFile("../../protocol/batch/testdata/legacy.segment")
	if err != nil {
		t.Fatal(err)
	}
	b := batch.NewBuilder(batch.Options{BaseOffset: 36})
	b.Append(1, nil, []byte("a"), nil)
	b.Append(1, nil, []byte("b"), nil)
	damaged, _ := b.Bytes()
	damaged[batch.HeaderSize] = 100 // the length of the first record
	binary.BigEndian.PutUint32(damaged[17:], crc32.Checksum(damaged[21:], crc32.MakeTable(crc32.Castagnoli)))

	a := &logread.Answer{From: logread.Position{Topic: "t", Partition: 2, Offset: 1}}
	a.RecordBatches = append(old, damaged...)
	records, next, err := Records(a)
	if len(records) != 35 || next != 36 || err != nil || records[0].Timestamp.UnixMilli() != batch.NoTimestamp {
		t.Fatal(len(records), next, err)
	}
	for i, r := range records {
		if r.Topic != "t" || r.Partition != 2 || r.Offset != int64(i+1) || string(r.Value) != strconv.Itoa(i+1) {
			t.Errorf("%s-%d: offset %d has %q", r.Topic, r.Partition, r.Offset, r.Value)
		}
	}
	a.From.Offset = next
	if _, next, err = Records(a); next != 36 || err == nil || logread.IsTemporary(err) {
		t.Error(next, err)
	}
}
