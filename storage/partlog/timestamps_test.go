package partlog

import (
	"bytes"
	"errors"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestTimestamps: message.timestamp.before.max.ms and after.max.ms are exact to the millisecond, and
// do not apply to LogAppendTime. If a producer sends a batch of the type LogAppendTime, the result
// depends on the topic, as in Kafka. A topic that uses LogAppendTime refuses the batch. Other topics
// treat the batch as CreateTime.
func TestTimestamps(t *testing.T) {
	claims := func(ts int64) batch.Options {
		return batch.Options{TimestampType: batch.LogAppendTime, LogAppendTime: ts}
	}
	for _, c := range []struct {
		name   string
		stamps bool // message.timestamp.type=LogAppendTime
		ts     int64
		o      batch.Options
		want   int64 // largest timestamp of the batch in the log
		err    error
	}{
		{name: "as early as may be", ts: testNow - 1000, want: testNow - 1000},
		{name: "a ms earlier", ts: testNow - 1001, err: ErrInvalidTimestamp},
		{name: "as late as may be", ts: testNow + 2000, want: testNow + 2000},
		{name: "a ms later", ts: testNow + 2001, err: ErrInvalidTimestamp},
		{name: "none", ts: batch.NoTimestamp, want: batch.NoTimestamp},
		{name: "stamped, early", stamps: true, ts: 5, want: testNow},
		{name: "stamped, late", stamps: true, ts: testNow * 2, want: testNow},
		{name: "stamped, none", stamps: true, ts: batch.NoTimestamp, want: testNow},
		{name: "stamped, a client's append time", stamps: true, o: claims(testNow), err: ErrInvalidTimestamp},
		{name: "a client's append time", o: claims(testNow - 5), want: testNow - 5},
		{name: "one out of bounds", o: claims(testNow - 1001), err: ErrInvalidTimestamp},
		{name: "one that is none", o: claims(batch.NoTimestamp), err: ErrInvalidTimestamp},
	} {
		for _, recompress := range []bool{false, true} {
			cfg := DefaultConfig()
			cfg.TimestampBeforeMaxMs, cfg.TimestampAfterMaxMs = 1000, 2000
			cfg.LogAppendTime, cfg.Recompress, cfg.Codec = c.stamps, recompress, batch.Lz4
			l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
			info, err := l.AppendAsLeader(makeBatch(2, c.ts, 10, 1, c.o), 1, Client, testNow, nil)
			if !errors.Is(err, c.err) || (err != nil) != (len(info.RecordErrors) == 2) {
				t.Errorf("%s, recompress %v: %v, %v", c.name, recompress, err, info.RecordErrors)
			}
			if err != nil {
				continue
			}
			v := batch.View(readAll(t, l, 0, 1<<20))
			if typ := v.TimestampType() == batch.LogAppendTime; typ != c.stamps || v.MaxTimestamp() != c.want {
				t.Errorf("%s, recompress %v: lies there with %d, append time %v; want %d", c.name, recompress, v.MaxTimestamp(), typ, c.want)
			}
		}
	}
}

// TestRecompressedBatchIsCheckedAgain: max.message.bytes also limits a batch that the
// topic's codec has made larger.
func TestRecompressedBatchIsCheckedAgain(t *testing.T) {
	b := batch.NewBuilder(batch.Options{Codec: batch.Zstd})
	b.Append(testNow, []byte("k"), bytes.Repeat([]byte("abc"), 1000), nil)
	v, err := b.Bytes()
	if err != nil || v.Len() > 500 {
		t.Fatal(v.Len(), err)
	}
	cfg := DefaultConfig()
	cfg.MaxMessageBytes, cfg.Recompress, cfg.Codec = 1000, true, batch.None
	l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
	if _, err := l.AppendAsLeader(v, 1, Client, testNow, nil); !errors.Is(err, ErrMessageTooLarge) || l.EndOffset() != 0 {
		t.Fatal(err, l.EndOffset())
	}
	altered := cfg
	altered.MaxMessageBytes = 4000
	l.SetConfig(&altered)
	if _, err := l.AppendAsLeader(v, 1, Client, testNow, nil); err != nil {
		t.Fatal(err)
	}
}

// TestWellCompressedBatchesAreTaken: max.message.bytes limits the stored size of a batch, not the size
// of its decompressed records.
func TestWellCompressedBatchesAreTaken(t *testing.T) {
	cfg := DefaultConfig()
	l := mustOpen(t, testOptions(vfs.NewMem(), testEnv(t), &cfg))
	for c, sizes := range map[batch.Codec][]int{batch.Gzip: {21 << 20}, batch.Lz4: {21 << 20}, batch.Zstd: {100 << 20, 300 << 20}} {
		for _, size := range sizes {
			b := batch.NewBuilder(batch.Options{Codec: c, Level: batch.DefaultLevel})
			b.Append(testNow, []byte("k"), bytes.Repeat([]byte(`{"city":"somewhere"},`), size/21), nil)
			v, err := b.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			_, err = l.AppendAsLeader(v, 1, Client, testNow, nil)
			if size < maxRecordBytes && err != nil || size > maxRecordBytes && !errors.Is(err, ErrMessageTooLarge) {
				t.Errorf("%v: %d bytes in %d: %v", c, size, v.Len(), err)
			}
		}
	}
}
