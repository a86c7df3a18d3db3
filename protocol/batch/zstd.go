package batch

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/gregorbroker/gregor/internal/bubble"
)

const (
	// zstdMaxWindow is the largest window, in bytes, that Java's decompressor accepts.
	zstdMaxWindow = 1 << 27
	// zstdMaxBlock is the largest decompressed size of a block, in bytes.
	zstdMaxBlock = 128 << 10
	// zstdFirstGuess is the initial size of the output buffer, as a multiple of the input size. It is used
	// if the size of the output is not known.
	zstdFirstGuess = 8
	// zstdSlack is unused capacity after the output, in bytes. The library copies in whole words only if the largest possible
	// block leaves such room.
	zstdSlack = 64
)

// zstdEncoders has a pool for each result of zstdSpeed.
var zstdEncoders [zstd.SpeedBestCompression + 1]bubble.Pool

var zstdDecoders = bubble.Pool{New: func() any {
	// DecodeAll needs no memory for a window, because it uses the output buffer. The capacity of the buffer limits the
	// memory.
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(zstdMaxWindow),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic(fmt.Sprintf("zstd decoder options: %v", err))
	}
	return d
}}

// zstdSpeed leaves out the library's slowest speed, which needs up to 40 times the CPU of the next one.
func zstdSpeed(level int) zstd.EncoderLevel {
	return min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression)
}

func newZstdEncoder(out io.Writer, speed zstd.EncoderLevel) (*zstd.Encoder, error) {
	return zstd.NewWriter(out, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(speed),
		zstd.WithLowerEncoderMem(true), zstd.WithZeroFrames(true))
}

func compressZstd(dst []byte, level int, src []byte) ([]byte, error) {
	speed := zstdSpeed(level)
	pool := &zstdEncoders[speed]
	e, _ := pool.Get().(*zstd.Encoder)
	if e == nil {
		var err error
		e, err = newZstdEncoder(nil, speed)
		if err != nil {
			return dst, err
		}
	}
	defer pool.Put(e)
	return e.EncodeAll(src, dst), nil
}

// decompressZstd decompresses into a buffer of limited capacity. Java does not write the decompressed size, and the largest
// possible size is often much too large. The buffer is therefore small at first. If decompression fails, it is repeated with a
// buffer of twice the size, until the buffer has the largest possible size.
func decompressZstd(dst, src []byte, limit int64) ([]byte, error) {
	most, _, err := zstdBound(src)
	if err != nil {
		return dst, corrupt(Zstd, err)
	}
	d := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(d)
	room := int64(cap(dst) - len(dst) - zstdSlack)
	size := max(zstdFirstGuess*int64(len(src)), zstdMaxBlock, room)
	for ; ; size *= 2 {
		size = min(size, limit, most)
		out, err := d.DecodeAll(src, withCapacity(dst, int(size)+zstdSlack))
		switch {
		case err == nil && int64(len(out)-len(dst)) <= limit:
			return out, nil
		case size < min(limit, most):
		case size < most:
			return dst, tooLarge(Zstd, limit)
		default:
			return dst, corrupt(Zstd, err)
		}
	}
}

// zstdBound returns the largest possible decompressed size of src and its largest window, in bytes. It uses the
// headers of frames and blocks:
//
//	frame: header | { 3 bytes little-endian: 1 bit last, 2 bits type, 21 bits size | block }… | [4 bytes checksum]
func zstdBound(src []byte) (bound, window int64, err error) {
	for len(src) > 0 {
		var h zstd.Header
		if err := h.Decode(src); err != nil {
			return 0, 0, err
		}
		size, inside := h.HeaderSize+int(h.SkippableSize), int64(0)
		if !h.Skippable {
			if inside, size, err = zstdBlocks(src, &h); err != nil {
				return 0, 0, err
			}
		}
		if size > len(src) {
			return 0, 0, errShort
		}
		window = max(window, int64(h.WindowSize))
		if h.SingleSegment { // the window is the announced content
			window = max(window, int64(min(h.FrameContentSize, zstdMaxWindow)))
		}
		bound, src = bound+inside, src[size:]
	}
	return bound, window, nil
}

// zstdBlocks reads the headers of the blocks in a frame. It returns their largest possible decompressed size and the size of the
// frame, in bytes.
func zstdBlocks(src []byte, h *zstd.Header) (bound int64, size int, err error) {
	const raw, rle, reserved = 0, 1, 3
	for at, last := h.HeaderSize, false; ; {
		if last {
			if h.HasCheckSum {
				at += 4
			}
			if h.HasFCS && h.FrameContentSize < uint64(bound) {
				bound = int64(h.FrameContentSize)
			}
			return bound, at, nil
		}
		if len(src)-at < 3 {
			return 0, 0, errShort
		}
		head := int(src[at]) | int(src[at+1])<<8 | int(src[at+2])<<16
		last = head&1 != 0
		at += 3
		switch n := head >> 3; head >> 1 & 3 {
		case raw:
			at, bound = at+n, bound+int64(n)
		case rle:
			at, bound = at+1, bound+int64(n)
		case reserved:
			return 0, 0, errLength
		default:
			at, bound = at+n, bound+zstdMaxBlock
		}
	}
}

// withCapacity returns dst with capacity for exactly n more bytes. A larger capacity would exceed the memory limit.
func withCapacity(dst []byte, n int) []byte {
	if cap(dst)-len(dst) < n {
		grown := make([]byte, len(dst), len(dst)+n)
		copy(grown, dst)
		return grown
	}
	return dst[: len(dst) : len(dst)+n]
}

// withZstdContentSize adds the decompressed size to the header of the streamed frame at b[at:] (RFC 8878, 3.1.1.1).
// Without it, librdkafka guesses the size in growing steps, and fails if a step exceeds its limit.
func withZstdContentSize(b []byte, at, size int) []byte {
	const descriptorAt, sizeHasFourBytes = 4, 2 << 6
	var h zstd.Header
	if h.Decode(b[at:]) != nil || h.HasFCS {
		return b
	}
	b[at+descriptorAt] |= sizeHasFourBytes
	return slices.Insert(b, at+h.HeaderSize, binary.LittleEndian.AppendUint32(nil, uint32(size))...)
}
