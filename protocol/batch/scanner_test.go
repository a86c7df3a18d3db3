package batch

import (
	"reflect"
	"runtime"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// compareScanWithIteration reads a small batch as if it were large. The batch may be invalid.
func compareScanWithIteration(t *testing.T, v View, maxValue int64) {
	t.Helper()
	it, err := v.Iterate(keptScratch)
	if err != nil {
		return
	}
	defer it.Release()
	s := Scanner{MaxValueBytes: maxValue}
	if err := s.openStream(v); err != nil {
		t.Fatal(err)
	}
	defer s.Release()
	var got, want Record
	for i := range v.Count() {
		isValid := it.Next(&want)
		if s.Next(&got) != isValid || (s.Err() == nil) != isValid {
			t.Fatalf("record %d: the scanner has the error %v, the iterator %v", i, s.Err(), it.Err())
		}
		if !isValid {
			return
		}
		isSkipped := int64(len(want.Value)) > maxValue
		if isSkipped {
			want.Value = nil
		}
		if !reflect.DeepEqual(got, want) || s.SkippedValue() != isSkipped || s.Size() != it.Size() {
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
	compareScanWithIteration(t, v, 0)
}

func TestScannerNeedsLessMemoryThanTheBatch(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	const records, valueBytes = 1000, 100_000
	value := make([]byte, valueBytes)
	for _, c := range codecs[1:] {
		b := NewBuilder(Options{Codec: c, Level: DefaultLevel})
		for range records {
			b.Append(1, nil, value, nil)
		}
		v, err := b.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		s := Scanner{MaxValueBytes: valueBytes}
		if err := s.Reset(v); err != nil {
			t.Fatal(err)
		}
		read := 0
		for r := new(Record); s.Next(r); {
			read += len(r.Value)
		}
		s.Release()
		runtime.ReadMemStats(&after)
		if allocated := int(after.TotalAlloc - before.TotalAlloc); read != records*valueBytes || allocated > read/3 {
			t.Errorf("%v: %d bytes were allocated for values of %d bytes", c, allocated, read)
		}
	}
}
