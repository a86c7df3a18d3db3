package batch

import (
	"bytes"
	stdgzip "compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
)

// jsonEvents returns text in which names repeat and numbers do not.
func jsonEvents(rnd *rand.Rand, size int) (v []byte) {
	one := func(of ...string) string { return of[rnd.IntN(len(of))] }
	for len(v) < size {
		v = fmt.Appendf(v, `{"id":"%016x","time":"09:26:%02d.%03dZ","type":"%s","user":%d,"country":"%s","page":"/shop/%s/%d","amount":%d}`,
			rnd.Uint64(), rnd.IntN(60), rnd.IntN(1000), one("page_view", "add_to_cart", "search"), rnd.IntN(1e6), one("US", "DE", "IN"),
			one("books", "garden", "toys"), rnd.IntN(1e4), rnd.IntN(500))
	}
	return v[:size]
}

// mixedContent has text, noise, bytes so rare that their codes are long, and repetitions at all distances.
func mixedContent(rnd *rand.Rand, size int) (v []byte) {
	for len(v) < size {
		n, kind, distance := 1+rnd.IntN(1<<rnd.IntN(11)), rnd.IntN(4), 1+rnd.IntN(1<<rnd.IntN(17))
		if kind == 0 {
			v = append(v, jsonEvents(rnd, n)...)
			continue
		}
		for range n {
			switch {
			case kind == 1 && distance <= len(v):
				v = append(v, v[len(v)-distance])
			case kind == 2 && size%2 == 1:
				v = append(v, byte(rnd.Uint32()))
			default:
				v = append(v, byte(3*rnd.ExpFloat64()))
			}
		}
	}
	return v[:size]
}

var contentSizes = []int{0, 1, 2, 31, 32, 33, 100, 259, 1000, 4097, 70_000, 70_001}

func gzipMember(stream, content []byte) []byte {
	b := slices.Concat(plainGzipHeader, make([]byte, 6), stream)
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(content)), uint32(len(content)))
}

// deflated returns streams with stored, fixed and dynamic blocks.
func deflated(content []byte) (streams [][]byte) {
	for _, level := range []int{flate.HuffmanOnly, flate.NoCompression, 1, 6} {
		var b bytes.Buffer
		w, _ := flate.NewWriter(&b, level)
		w.Write(content[:len(content)/3])
		w.Flush()
		w.Write(content[len(content)/3:])
		w.Close()
		streams = append(streams, b.Bytes())
	}
	return streams
}

// damage changes a few bits, more often in the headers at the beginning. Sometimes it cuts the end off.
func damage(rnd *rand.Rand, b []byte) []byte {
	b = slices.Clone(b)
	for range 1 + rnd.IntN(2) {
		b[rnd.IntN(1+rnd.IntN(len(b)))] ^= 1 << rnd.IntN(8)
	}
	if rnd.IntN(8) == 0 {
		b = b[:rnd.IntN(len(b))]
	}
	return b
}

// checkInflater compares the inflater with the standard library. The trailer is made to fit, so that the checksum hides no
// difference.
func checkInflater(t *testing.T, stream []byte) {
	t.Helper()
	f := inflater{src: append(slices.Clip(stream), make([]byte, gzipTrailerSize)...), out: make([]byte, 8000+inflateSlack)}
	if !f.blocks() || (f.at+7)/8 > len(stream) {
		return
	}
	got := f.out[:f.written]
	r, err := stdgzip.NewReader(bytes.NewReader(gzipMember(stream[:(f.at+7)/8], got)))
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	if err != nil {
		t.Fatalf("the inflater accepts %x: %v", stream, err)
	}
}

func TestInflaterDecodesUsualMembers(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for _, size := range contentSizes {
		content := mixedContent(rnd, size)
		for i, stream := range deflated(content) {
			member := gzipMember(stream, content)
			if out, ok := inflateMember([]byte("before"), member, int64(size)); !ok || string(out) != "before"+string(content) {
				t.Fatalf("%d bytes, stream %d: %d bytes, %v", size, i, len(out), ok)
			}
			if _, ok := inflateMember(nil, member, int64(size-1)); ok {
				t.Fatalf("%d bytes, stream %d: more than the limit", size, i)
			}
			if _, ok := inflateMember(nil, slices.Concat(member, member), 1<<20); ok {
				t.Fatalf("%d bytes, stream %d: the second member was dropped", size, i)
			}
			member[len(member)-gzipTrailerSize] ^= 1
			if _, err := Decompress(nil, Gzip, member, 1<<20); !errors.Is(err, ErrDecompress) {
				t.Fatalf("%d bytes, stream %d, wrong checksum: %v", size, i, err)
			}
			for n := 0; n < 100 && size < 5000; n++ {
				checkInflater(t, damage(rnd, stream))
			}
		}
	}
}

func FuzzInflater(f *testing.F) {
	for _, size := range []int{20, 600} {
		for _, stream := range deflated(mixedContent(rand.New(rand.NewPCG(1, 1)), size)) {
			f.Add(stream)
		}
	}
	f.Fuzz(checkInflater)
}

// checkSnappyBlock compares the decoder with the library's decoder of the format without extensions.
func checkSnappyBlock(t *testing.T, block []byte) {
	t.Helper()
	got, err := snappyBlock([]byte("before"), block, 1<<20)
	if size, sizeErr := s2.DecodedLen(block); err != nil && (sizeErr != nil || size > 1<<20) {
		return
	}
	want, wantErr := snappy.DecodeStrict(nil, block)
	if (err == nil) != (wantErr == nil) || err == nil && string(got) != "before"+string(want) {
		t.Fatalf("block %x: %d bytes, %v; want %d bytes, %v", block, len(got), err, len(want), wantErr)
	}
}

func TestSnappyDecodesLikeTheLibrary(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for _, size := range contentSizes {
		content := mixedContent(rnd, size)
		for _, block := range [][]byte{s2.EncodeSnappy(nil, content), s2.EncodeSnappyBetter(nil, content), s2.Encode(nil, content)} {
			checkSnappyBlock(t, block)
			for n := 0; n < 200 && size < 5000; n++ {
				checkSnappyBlock(t, damage(rnd, block))
			}
		}
	}
}

// In S2, a copy with the offset 0 repeats the previous offset. A consumer would stop at such a batch.
func TestSnappyRefusesS2(t *testing.T) {
	block := []byte{9, 0, 'a', 1, 1, 1, 0}
	if out, err := s2.Decode(nil, block); err != nil || string(out) != "aaaaaaaaa" {
		t.Fatalf("the block is not S2: %q, %v", out, err)
	}
	if _, err := Decompress(nil, Snappy, block, 100); !errors.Is(err, ErrDecompress) {
		t.Fatal(err)
	}
}

func FuzzSnappyBlock(f *testing.F) {
	f.Add(s2.EncodeSnappy(nil, mixedContent(rand.New(rand.NewPCG(1, 1)), 600)))
	f.Add([]byte{5, 63 << 2, 0, 0, 0, 0, 'a', 3<<2 | 3, 1, 0, 0, 0}) // a length and an offset of four bytes
	f.Fuzz(checkSnappyBlock)
}

// BenchmarkDecoders compares the decoders of this package with the library's. It has too many inputs for the processor to learn
// their branches.
func BenchmarkDecoders(b *testing.B) {
	const size = 32 << 10
	rnd, buf := rand.New(rand.NewPCG(1, 1)), make([]byte, 0, 4*size)
	var members, blocks [64][]byte
	for i := range members {
		content := jsonEvents(rnd, size)
		members[i], blocks[i] = mustCompress(b, Gzip, content), s2.EncodeSnappy(nil, content)
	}
	run := func(name string, inputs *[64][]byte, decode func(dst, src []byte, limit int64) ([]byte, error)) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(size)
			for i := 0; b.Loop(); i++ {
				if out, err := decode(buf, inputs[i%len(inputs)], size); err != nil || len(out) != size {
					b.Fatal(len(out), err)
				}
			}
		})
	}
	run("gzip", &members, decompressGzip)
	run("gzip-library", &members, readGzipMembers)
	run("snappy", &blocks, snappyBlock)
	run("snappy-library", &blocks, func(dst, src []byte, _ int64) ([]byte, error) { return s2.Decode(dst, src) })
}
