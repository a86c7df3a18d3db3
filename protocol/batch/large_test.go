package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// repetitive returns random bytes with repetitions of all lengths, from at most `distance` bytes before.
func repetitive(rnd *rand.Rand, size, distance int) (b []byte) {
	for len(b) < size {
		for range 1 + rnd.IntN(1<<rnd.IntN(10)) {
			b = append(b, byte(rnd.Uint32()))
		}
		from := len(b) - 1 - rnd.IntN(min(len(b), distance, 1<<rnd.IntN(24)))
		for i := range rnd.IntN(1 << rnd.IntN(14)) {
			b = append(b, b[from+i])
		}
	}
	return b
}

func TestLargeSnappyBlockIsDecodedLikeASmallOne(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, distance := range []int{100, 70_000, math.MaxInt32} {
		plain := repetitive(rnd, keptScratch+1, distance)
		block := s2.EncodeSnappy(nil, plain)
		frame := append(binary.BigEndian.AppendUint32(slices.Clone(xerialHeader), uint32(len(block))), block...)
		//lint:ignore SA1019 some producers send S2 as Snappy
		inputs := [][]byte{block, slices.Concat(frame, frame), block[:len(block)-1], s2.Encode(nil, plain)}
		for range 10 {
			damaged := slices.Clone(block)
			damaged[rnd.IntN(1<<rnd.IntN(16))] = byte(rnd.Uint32())
			inputs = append(inputs, damaged)
		}
		for i, src := range inputs {
			want, wantErr := Decompress(nil, Snappy, src, 64<<20)
			r, release, _ := decompressStream(Snappy, src, 64<<20, int64(i%2)*2*keptScratch) // in a ring, or whole
			got, err := io.ReadAll(r)
			release()
			if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want) {
				t.Errorf("distance %d, input %d: %d bytes, %v; want %d, %v", distance, i, len(got), err, len(want), wantErr)
			}
		}
	}
}

func FuzzSnappyRing(f *testing.F) {
	for seed := range uint64(20) {
		f.Add(s2.EncodeSnappy(nil, repetitive(rand.New(rand.NewPCG(seed, 0)), 500, 50)))
	}
	f.Fuzz(func(t *testing.T, block []byte) {
		want, wantErr := snappyBlock(nil, block, math.MaxInt32)
		elements, history, err := checkSnappyBlock(block)
		s, ring := snappyStream{elements: elements}, make([]byte, max(history, 1))
		var got []byte
		for piece := s.fill(ring); len(piece) > 0; piece = s.fill(ring) {
			got = append(got, piece...)
		}
		if (err == nil) != (wantErr == nil) || !bytes.Equal(got, want) {
			t.Fatalf("got %x, %v; want %x, %v", got, err, want, wantErr)
		}
	})
}

func batchOf(t *testing.T, c Codec, records ...Record) View {
	b := NewBuilder(Options{Codec: c})
	for _, r := range records {
		b.Append(r.Timestamp, r.Key, r.Value, r.Headers)
	}
	v, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func wantSameBatch(t *testing.T, got View, err error, want View) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	a, err := got.Records(nil, 64<<20)
	b, _ := want.Records(nil, 64<<20)
	sameHeader := bytes.Equal(got[atLastOffsetDelta:HeaderSize], want[atLastOffsetDelta:HeaderSize])
	if err = errors.Join(err, got.VerifyCRC()); err != nil || !sameHeader || !reflect.DeepEqual(a, b) {
		t.Errorf("%v: the batches differ: %v", got.Codec(), err)
	}
}

// mixedRecords returns three records. The second one is larger than `size`.
func mixedRecords(size int) []Record {
	headers := []Header{{[]byte("old.x"), []byte("1")}, {[]byte("ol"), nil}, {[]byte("h"), make([]byte, size/2)}}
	return []Record{
		{Timestamp: 5000, Key: []byte{}},
		{Timestamp: 9000, Key: make([]byte, size/2), Value: []byte("value"), Headers: headers},
		{Timestamp: 10, Value: []byte{}},
	}
}

func TestRebuildKeepsTheRecords(t *testing.T) {
	s := NewSlots(1, 0).Scanner(nil)
	defer s.Release()
	for _, size := range []int{100, keptScratch} {
		for i, c := range codecs {
			v := batchOf(t, c, mixedRecords(size)...)
			if err := s.Reset(v); err != nil {
				t.Fatal(err)
			}
			o := Options{Codec: codecs[(i+1)%len(codecs)]}
			got, err := s.Rebuild(o, size, math.MaxInt32)
			wantSameBatch(t, got, err, v)
			var frame zstd.Header
			if o.Codec == Zstd && size == keptScratch && (frame.Decode(got.Payload()) != nil || !frame.HasFCS) {
				t.Error("the frame of zstd lacks the size that librdkafka needs")
			}
			if _, err := s.Rebuild(o, size, len(got)-1); !errors.Is(err, ErrTooLarge) {
				t.Errorf("%v beyond the limit: %v", o.Codec, err)
			}
		}
	}
}

func TestCopyOfACutRecord(t *testing.T) {
	records := mixedRecords(keptScratch)
	c := RecordCopy{Timestamp: 7, DropPrefix: "old.", Headers: []Header{{[]byte("old.y"), nil}}, MaxBytes: 1 << 20}
	want := records[1]
	want.Timestamp, want.Headers = c.Timestamp, slices.Concat(want.Headers[1:], c.Headers)
	var s Scanner
	defer s.Release()
	var r Record
	if s.Reset(batchOf(t, Lz4, records...)) != nil || !s.Next(&r) || !s.Next(&r) || !s.IsCut() {
		t.Fatal("the record is not cut")
	}
	got, err := s.CopyCut(c)
	wantSameBatch(t, got, err, batchOf(t, None, want))
}

func TestSameRecordsSeesTheLastByte(t *testing.T) {
	records := mixedRecords(keptScratch)
	stored, compacted := batchOf(t, Lz4, records...), batchOf(t, Lz4, records[:2]...)
	s := NewSlots(1, 0).Scanner(nil)
	check := func(what string, anyTimestamps, want bool) {
		for _, v := range []View{stored, compacted} {
			if s.SameRecords(v, batchOf(t, Snappy, records...), anyTimestamps) != want {
				t.Errorf("%s, %d records: want %v", what, v.Count(), want)
			}
		}
	}
	check("another codec", false, true)
	records[1].Timestamp++
	check("another time", false, false)
	check("any time", true, true)
	records[1].Headers[2].Value[keptScratch/2-1]++
	check("another header", true, false)
}

func TestLargeMessageIsUpgradedLikeASmallOne(t *testing.T) {
	for rest := legacySegment(t); len(rest) > 0; {
		m, _ := ParseLegacy(rest)
		value := legacyField(rest, m.valueAt)
		if m.Codec() == Lz4 {
			value = withLz4HeaderChecksum(value)
		}
		if want, _, _ := new(Upgrader).Next(rest); m.Codec() != None {
			got, err := new(Upgrader).buildLarge(&m, value)
			wantSameBatch(t, got, err, want)
		}
		rest = rest[m.Size:]
	}
}

func TestLargeMessageIsNotDecompressedWhole(t *testing.T) {
	message := func(c Codec, value []byte) []byte { // of format 0, with an empty key
		m := append(make([]byte, MinLegacySize), value...)
		m[atMagic+1] = byte(c)
		binary.BigEndian.PutUint32(m[atLength:], uint32(len(m)-LogOverhead))
		binary.BigEndian.PutUint32(m[MinLegacySize-4:], uint32(len(value)))
		binary.BigEndian.PutUint32(m[LogOverhead:], crc32.ChecksumIEEE(m[atMagic:]))
		return m
	}
	value := make([]byte, 60e6)
	outer := message(Lz4, mustCompress(t, Lz4, message(None, value)))
	var v View
	var err error
	allocations.Below(t, len(value), func() { v, _, err = new(Upgrader).Next(outer) })
	if err != nil {
		t.Fatal(err)
	}
	if info, err := v.Validate(maxLegacyBytes); err != nil || info.Size < len(value) {
		t.Errorf("%+v, %v", info, err)
	}
}

// Java announces a window of 128 MiB at the highest level, also for small batches.
func TestOnlyTheUsedPartOfAWindowCounts(t *testing.T) {
	for size, want := range map[int]error{5 << 20: nil, streamBytes: ErrTooLarge} {
		var frame bytes.Buffer
		w, _ := zstd.NewWriter(&frame, zstd.WithEncoderConcurrency(1))
		_, err := w.Write(batchOf(t, None, Record{Value: make([]byte, size)}).Payload())
		if err = errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		const atWindow, window128MiB = 5, (27 - 10) << 3
		frame.Bytes()[atWindow] = window128MiB
		v := withPayload(1, frame.Bytes())
		binary.BigEndian.PutUint16(v[atAttributes:], uint16(Zstd))
		s := NewSlots(1, streamBytes).Scanner(nil)
		if err = s.Reset(v); err == nil {
			_, err = s.Visit(func(int32, []byte, []byte, []Header) {}, true)
		}
		s.Release()
		if !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", size, err, want)
		}
	}
}

// Each scanner needs more memory for its second pass. The bubble reports a deadlock.
func TestSlotsOfLargeBatches(t *testing.T) {
	small, large := batchOf(t, Lz4, mixedRecords(10)...), batchOf(t, Lz4, mixedRecords(keptScratch)...)
	synctest.Test(t, func(t *testing.T) {
		slots := NewSlots(2, 2*streamBytes)
		begun, proceed := make(chan error, 6), make(chan struct{})
		var all sync.WaitGroup
		for range cap(begun) {
			all.Go(func() {
				s := slots.Scanner(nil)
				defer s.Release()
				begun <- s.Reset(large)
				<-proceed
				keyBytes := 0
				_, err := s.Visit(func(_ int32, key, _ []byte, _ []Header) { keyBytes += len(key) }, true)
				if err != nil || keyBytes != keptScratch/2 {
					t.Errorf("%d bytes of keys, %v", keyBytes, err)
				}
			})
		}
		synctest.Wait()
		s := slots.Scanner(nil)
		if err := s.Reset(small); err != nil || len(begun) != 2 {
			t.Errorf("%d large batches have begun, want 2; the small one: %v", len(begun), err)
		}
		s.Release()
		close(proceed)
		all.Wait()
	})
}
