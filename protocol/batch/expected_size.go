package batch

import "encoding/binary"

// expectedSize returns the decompressed size of src according to its headers, in bytes. For lz4 and zstd it assumes
// full blocks. The sender controls the result, so it may choose how a batch is decompressed, but replaces no limit.
// The decompressor reports invalid data.
func expectedSize(c Codec, src []byte) (size int64) {
	switch c {
	case Gzip:
		const trailer, maxRatio = 4, 1032 // RFC 1952: the last member ends with its size
		if len(src) >= trailer {
			size = min(int64(binary.LittleEndian.Uint32(src[len(src)-trailer:])), maxRatio*int64(len(src)))
		}
	case Snappy:
		blocks := newSnappyBlocks(src)
		for block, more, _ := blocks.next(); more; block, more, _ = blocks.next() {
			size += int64(snappySize(block))
		}
	case Lz4:
		f, _ := openLz4Frame(src)
		for b, _ := f.nextBlock(); b.data != nil; b, _ = f.nextBlock() {
			size += int64(b.maxBytes)
		}
	case Zstd:
		size, _, _ = zstdBound(src)
	}
	return size
}
