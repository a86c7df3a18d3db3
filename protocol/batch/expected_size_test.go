package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// eventBatches returns a batch of about `size` bytes of JSON in each format that producers send.
func eventBatches(t testing.TB, size int) map[string]View {
	rnd, b := rand.New(rand.NewPCG(1, 2)), NewBuilder(Options{})
	for range size / 210 {
		var value []byte
		for len(value) < 200 {
			value = fmt.Appendf(value, `{"user":%d,"city":"somewhere","tags":["a","b","c"]},`, rnd.IntN(1e6))
		}
		b.Append(1000, nil, value[:200], nil)
	}
	plain, err := b.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]View{"snappy-block": withCodec(Snappy, plain.Count(), s2.EncodeSnappy(nil, plain.Payload()))}
	for _, c := range codecs[1:] {
		all[c.String()] = compressedBatch(t, c, plain.Count(), plain.Payload())
	}
	return all
}

func withCodec(c Codec, count int32, payload []byte) View {
	v := withPayload(count, payload)
	binary.BigEndian.PutUint16(v[atAttributes:], uint16(c))
	return v
}

func validateWith(t testing.TB, slots *Slots, v View) Info {
	s := slots.Scanner(nil)
	defer s.Release()
	if err := s.Reset(v); err != nil {
		t.Fatal(err)
	}
	info, err := s.Validate()
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func TestBatchesAroundTheLimitReuseTheirBuffers(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))  // each processor has pools of its own
	slots := NewSlots(1, 64<<20)
	for _, size := range []int{keptScratch * 31 / 32, keptScratch * 33 / 32} {
		for name, v := range eventBatches(t, size) {
			actual, expected := validateWith(t, slots, v).Size, int(expectedSize(v.Codec(), v.Payload()))
			if expected < actual || expected > actual+zstdMaxBlock {
				t.Errorf("%s: %d bytes are expected, and the batch has %d", name, expected, actual)
			}
			allocations.Below(t, size/10, func() { validateWith(t, slots, v) })
		}
	}
}

func TestLargeBatchThatSeemsSmallKeepsItsLimit(t *testing.T) {
	v := largeDocument(t, Gzip, keptScratch+1)
	v = withCodec(Gzip, 1, append(v.Payload(), 0, 0, 0, 0)) // bytes after the last member are ignored
	if info, err := v.Validate(2 * keptScratch); err != nil || info.Size <= keptScratch {
		t.Errorf("%+v, %v", info, err)
	}
	if _, err := v.Validate(keptScratch); !errors.Is(err, ErrTooLarge) {
		t.Errorf("beyond the limit: %v", err)
	}
}

// A producer that flushes its compressor after each record must not meet the node's limit for the window.
func TestSmallBatchThatSeemsLargeIsAccepted(t *testing.T) {
	const blocks, blockBytes = 2 * streamBytes / zstdMaxBlock, 1000
	var frame bytes.Buffer
	w, _ := zstd.NewWriter(&frame, zstd.WithEncoderConcurrency(1))
	plain := batchOf(t, None, Record{Value: bytes.Repeat([]byte("ab"), blocks*blockBytes/2)}).Payload()
	for piece := range slices.Chunk(plain, blockBytes) {
		_, err := w.Write(piece)
		if err = errors.Join(err, w.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	const atWindow, window128MiB = 5, (27 - 10) << 3
	frame.Bytes()[atWindow] = window128MiB
	if history := historyBytes(Zstd, frame.Bytes(), 0); history <= streamBytes {
		t.Fatalf("the batch seems to need only %d bytes", history)
	}
	validateWith(t, NewSlots(1, streamBytes), withCodec(Zstd, 1, frame.Bytes()))
}

// withWindow compresses a batch of zstd again as a stream, as Java does.
func withWindow(t testing.TB, v View, window int) View {
	var frame bytes.Buffer
	w, _ := zstd.NewWriter(&frame, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	plain, err := Decompress(nil, Zstd, v.Payload(), math.MaxInt32)
	if err == nil {
		_, err = w.Write(plain)
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return withCodec(Zstd, v.Count(), frame.Bytes())
}

// The sizes lie on both sides of keptScratch, and of the largest whole block of snappy on a node of 512 MiB.
func BenchmarkValidateLarge(b *testing.B) {
	slots := NewSlots(1, 128<<20)
	for _, kib := range []int{4000, 4200, 32000, 33000} {
		all := eventBatches(b, kib<<10)
		all["zstd-window"] = withWindow(b, all["zstd"], 4*smallZstdWindow)
		all["zstd"] = withWindow(b, all["zstd"], smallZstdWindow)
		for name, v := range all {
			b.Run(fmt.Sprintf("%s/%dKiB", name, kib), func(b *testing.B) {
				b.SetBytes(int64(kib) << 10)
				for b.Loop() {
					validateWith(b, slots, v)
				}
			})
		}
	}
}
