package batch

import (
	"reflect"
	"runtime"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// compareScanWithIteration reads a small batch as if it were large. The batch may be invalid.
func compareScanWithIteration(t *testing.T, v View, wholeRecord int64) {
	t.Helper()
	it, err := v.Iterate(keptScratch)
	if err != nil {
		return
	}
	defer it.Release()
	var s Scanner
	if err := s.openStream(v, 0); err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	s.stream.wholeRecord = wholeRecord
	var got, want Record
	for i := range v.Count() {
		isValid := it.Next(&want)
		if s.Next(&got) != isValid || (s.Err() == nil) != isValid {
			t.Fatalf("record %d: the scanner has the error %v, the iterator %v", i, s.Err(), it.Err())
		}
		if !isValid {
			return
		}
		isCut := int64(it.Size()) > wholeRecord
		if isCut {
			cut := func(b []byte, n int) []byte { return b[:min(len(b), n)] }
			want.Key, want.Value = cut(want.Key, CutKeyBytes), cut(want.Value, CutFieldBytes)
			for i, h := range want.Headers {
				want.Headers[i] = Header{cut(h.Key, CutFieldBytes), cut(h.Value, CutFieldBytes)}
			}
		}
		if !reflect.DeepEqual(got, want) || s.IsCut() != isCut || s.Size() != it.Size() {
			t.Fatalf("record %d: got %+v of %d bytes, want %+v of %d", i, got, s.Size(), want, it.Size())
		}
	}
	if s.Next(&got) {
		t.Fatal("the scanner has too many records")
	}
}

func TestScannerKeepsNullAndEmptyFieldsApart(t *testing.T) {
	b := NewBuilder(Options{Codec: Lz4, Level: DefaultLevel, TimestampType: LogAppendTime, LogAppendTime: 7})
	b.Append(1, []byte{}, nil, []Header{{[]byte{}, nil}, {[]byte("h"), []byte{}}})
	b.Append(2, nil, []byte{}, nil)
	v, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	compareScanWithIteration(t, v, 1)
}

func TestScannerNeedsLessMemoryThanOneField(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	field := make([]byte, 40e6)
	b := NewBuilder(Options{Codec: Snappy})
	b.Append(1, field, nil, nil)
	b.Append(1, nil, field, nil)
	b.Append(1, nil, nil, []Header{{[]byte("large"), field}, {[]byte("small"), []byte("kept")}})
	v, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var s Scanner
	if err := s.Reset(v); err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	var last Record
	for s.Next(&last) {
	}
	runtime.ReadMemStats(&after)
	if s.Err() != nil || last.Offset != 2 || string(last.Headers[1].Value) != "kept" {
		t.Errorf("the scan has ended at offset %d: %v", last.Offset, s.Err())
	}
	if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > len(field) {
		t.Errorf("%d bytes were allocated", allocated)
	}
}
