package batch

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestBeforeKeepsTheFirstRecords(t *testing.T) {
	times := []int64{50, 70, 60, 90}
	for codec := None; codec <= Zstd; codec++ {
		b := NewBuilder(Options{Codec: codec, BaseOffset: 10})
		for _, ms := range times {
			b.Append(ms, []byte("k"), []byte{byte(ms)}, []Header{{Key: []byte("h")}})
		}
		whole, err := b.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		for end, newest := range map[ids.Offset]int64{11: 50, 13: 70, 14: 90} {
			v, err := whole.Before(end, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			records, err := v.Records(nil, 1<<20)
			if _, rest, split := Next(v); err != nil || split != nil || len(rest) > 0 || v.VerifyCRC() != nil {
				t.Fatalf("%v before %d: %v, %v", codec, end, err, split)
			}
			last := records[len(records)-1]
			if v.NextOffset() != end || last.Offset != end-1 || last.Value[0] != byte(times[end-11]) || v.MaxTimestamp() != newest {
				t.Errorf("%v before %d: ends at %d with %+v, and the time %d", codec, end, v.NextOffset(), last, v.MaxTimestamp())
			}
		}
	}
}
