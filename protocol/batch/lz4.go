package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"sync"

	"github.com/pierrec/lz4/v4"
)

// lz4Levels has the level of the library for each of Kafka's levels 1 to 17. Kafka uses a fast
// compressor for the default level, 9, and a slow compressor for all other levels.
var lz4Levels = [18]lz4.CompressionLevel{
	1: lz4.Level1, lz4.Level2, lz4.Level3, lz4.Level4, lz4.Level5, lz4.Level6, lz4.Level7, lz4.Level8,
	9: lz4.Fast, 10: lz4.Level9, lz4.Level9, lz4.Level9, lz4.Level9, lz4.Level9, lz4.Level9, lz4.Level9, lz4.Level9,
}

var lz4Writers = sync.Pool{New: func() any { return lz4.NewWriter(nil) }}

// configureLz4 lets w write a frame like Java: independent blocks of 64 KiB without checksums.
func configureLz4(w *lz4.Writer, level int) error {
	return w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false),
		lz4.ConcurrencyOption(1), lz4.CompressionLevelOption(lz4Levels[level]))
}

func compressLz4(dst []byte, level int, src []byte) ([]byte, error) {
	out := &appendWriter{dst}
	w := lz4Writers.Get().(*lz4.Writer)
	defer lz4Writers.Put(w)
	w.Reset(out)
	err := configureLz4(w, level)
	if err == nil {
		_, err = w.Write(src)
	}
	if cerr := w.Close(); err == nil {
		err = cerr
	}
	return out.b, err
}

// decompressLz4 appends the content of the frame at the beginning of src. Like Java, it ignores the
// checksum of the content, because the batch has its own checksum. It also ignores data after the
// frame.
//
// Each block is decompressed directly into its final place, which avoids two copies in the library's frame reader.
func decompressLz4(dst, src []byte, limit int64) ([]byte, error) {
	f, err := openLz4Frame(src)
	if err != nil {
		return dst, err
	}
	for out := dst; ; {
		var more bool
		if out, more, err = f.appendBlock(out); err != nil {
			return dst, err
		}
		if int64(len(out)-len(dst)) > limit {
			return dst, tooLarge(Lz4, limit)
		}
		if !more {
			return out, nil
		}
	}
}

// lz4Frame reads a frame block by block:
//
//	4 bytes magic | flags | block size | [8 content size] | header checksum |
//	{ 4 bytes little-endian size, top bit: not compressed | block | [4 checksum] }… | 4 bytes zero | [4 checksum]
//
// It refuses frames that Kafka's Java client cannot read: frames with linked blocks, dictionaries,
// reserved bits, another version or the legacy format. A Java consumer would stop at a batch with such a frame.
type lz4Frame struct {
	rest           []byte
	maxBlock       int // largest decompressed size of a block in bytes
	blockChecksums bool
}

const (
	magicLz4 = 0x184d2204

	lz4ReservedFlags    = 0x03 // the lower bit announces a dictionary
	lz4ContentSize      = 0x08
	lz4BlockChecksums   = 0x10
	lz4IndependentBlock = 0x20
	lz4Version          = 0xc0
	lz4Version1         = 0x40
)

var (
	errLz4Magic    = errors.New("no lz4 frame")
	errLz4Reserved = errors.New("a dictionary or reserved bits in the frame's header")
	errLz4Linked   = errors.New("linked blocks, which Kafka's clients cannot read: set the producer's lz4 library to independent blocks")
	errLz4Version  = errors.New("unknown version of the frame format")
	errLz4Checksum = errors.New("checksum mismatch")
)

func openLz4Frame(src []byte) (lz4Frame, error) {
	if len(src) < 7 {
		return lz4Frame{}, corrupt(Lz4, errShort)
	}
	flags, size, header := src[4], src[5], 7
	if flags&lz4ContentSize != 0 {
		header += 8
	}
	blockSize := size >> 4
	var err error
	switch {
	case binary.LittleEndian.Uint32(src) != magicLz4:
		err = errLz4Magic
	case flags&lz4ReservedFlags != 0, size&0x0f != 0, blockSize < 4, blockSize > 7:
		err = errLz4Reserved
	case flags&lz4IndependentBlock == 0:
		err = errLz4Linked
	case flags&lz4Version != lz4Version1:
		err = errLz4Version
	case len(src) < header:
		err = errShort
	case byte(xxh32(src[4:header-1])>>8) != src[header-1]:
		err = errLz4Checksum
	default:
		return lz4Frame{rest: src[header:], maxBlock: 1 << (2*blockSize + 8), blockChecksums: flags&lz4BlockChecksums != 0}, nil
	}
	return lz4Frame{}, corrupt(Lz4, err)
}

// lz4Block is a block of a frame.
type lz4Block struct {
	data, checksum []byte // checksum is empty if the frame has none
	compressed     bool
	maxBytes       int // largest possible size after decompression
}

// nextBlock returns a block without data at the end of the frame, and with an error.
func (f *lz4Frame) nextBlock() (lz4Block, error) {
	if len(f.rest) < 4 {
		return lz4Block{}, corrupt(Lz4, errShort)
	}
	word := binary.LittleEndian.Uint32(f.rest)
	size := int(word &^ (1 << 31))
	if size == 0 {
		return lz4Block{}, nil
	}
	if size > f.maxBlock {
		return lz4Block{}, corrupt(Lz4, fmt.Errorf("a block of %d bytes, at most %d", size, f.maxBlock))
	}
	next := 4 + size
	if f.blockChecksums {
		next += 4
	}
	if len(f.rest) < next {
		return lz4Block{}, corrupt(Lz4, errShort)
	}
	b := lz4Block{data: f.rest[4 : 4+size], checksum: f.rest[4+size : next], compressed: word>>31 == 0, maxBytes: size}
	if b.compressed {
		b.maxBytes = min(f.maxBlock, 255*size+64) // the format's largest ratio, which limits the memory
	}
	f.rest = f.rest[next:]
	return b, nil
}

// appendBlock decompresses the next block, of at most maxBlock bytes, and appends it to dst. At the
// end of the frame, it returns false.
func (f *lz4Frame) appendBlock(dst []byte) (out []byte, more bool, err error) {
	b, err := f.nextBlock()
	switch {
	case b.data == nil:
		return dst, false, err
	case f.blockChecksums && xxh32(b.data) != binary.LittleEndian.Uint32(b.checksum):
		return dst, false, corrupt(Lz4, errLz4Checksum)
	case !b.compressed:
		return append(dst, b.data...), true, nil
	}
	dst = slices.Grow(dst, b.maxBytes)
	n, err := lz4.UncompressBlock(b.data, dst[len(dst):min(cap(dst), len(dst)+f.maxBlock)])
	if err != nil {
		return dst, false, corrupt(Lz4, err)
	}
	return dst[:len(dst)+n], true, nil
}

// xxh32 returns the xxHash32 with seed 0.
func xxh32(b []byte) uint32 {
	const p1, p2, p3, p4, p5 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	size, h := uint32(len(b)), uint32(p5)
	if len(b) >= 16 {
		lanes := [4]uint32{(p1 + p2) & math.MaxUint32, p2, 0, 1<<32 - p1}
		for ; len(b) >= 16; b = b[16:] {
			for i := range lanes {
				lanes[i] = bits.RotateLeft32(lanes[i]+binary.LittleEndian.Uint32(b[4*i:])*p2, 13) * p1
			}
		}
		h = bits.RotateLeft32(lanes[0], 1) + bits.RotateLeft32(lanes[1], 7) + bits.RotateLeft32(lanes[2], 12) + bits.RotateLeft32(lanes[3], 18)
	}
	for h += size; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*p3, 17) * p4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*p5, 11) * p1
	}
	h = (h ^ h>>15) * p2
	h = (h ^ h>>13) * p3
	return h ^ h>>16
}
