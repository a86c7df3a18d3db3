package remote

import (
	"context"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/storage/objects"
)

var zstdEncoders = bubble.Pool{New: func() any {
	// A single segment makes every frame state its content size, which the plugin requires.
	e, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithSingleSegment(true), zstd.WithLowerEncoderMem(true))
	invariant.Check(err == nil, "the options of the zstd encoder are invalid")
	return e
}}

var zstdDecoders = bubble.Pool{New: func() any {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxWindow(1<<30))
	invariant.Check(err == nil, "the options of the zstd decoder are invalid")
	return d
}}

func compress(dst, src []byte) []byte {
	e := zstdEncoders.Get().(*zstd.Encoder)
	defer zstdEncoders.Put(e)
	return e.EncodeAll(src, dst)
}

// decompress appends to dst, and fails if the result exceeds the capacity of dst.
func decompress(dst, src []byte) ([]byte, error) {
	d := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(d)
	return d.DecodeAll(src, dst)
}

// maxStoredChunk bounds what compression and encryption make of a chunk.
func maxStoredChunk(size int64) int64 { return size + size/128 + 512 }

func (m *manifest) encrypted() bool   { return m.encryption != nil }
func (m *manifest) transformed() bool { return m.compressed || m.encrypted() }
func (m *manifest) chunks() int64     { return (m.size + m.chunkSize - 1) / m.chunkSize }

// storedPosition converts a position in the log file to one in the object. In a transformed object, the position must
// be the start of a chunk or the end of the file.
func (m *manifest) storedPosition(pos int64) int64 {
	if !m.transformed() || pos == 0 {
		return pos
	}
	before := (pos + m.chunkSize - 1) / m.chunkSize
	if m.compressed {
		return m.chunkEnds[before-1]
	}
	return pos + before*sealedOverhead
}

func (m *manifest) storedSize() int64 { return m.storedPosition(m.size) }

// fixedChunkSizes returns the stored sizes of a full chunk and of the last chunk, without compression.
func (m *manifest) fixedChunkSizes() (full, last int64) {
	return m.storedPosition(m.chunkSize), m.storedSize() - m.storedPosition(max(m.chunks()-1, 0)*m.chunkSize)
}

// block is the range [from, to) of a log file.
type block struct{ from, to int64 }

func (b block) size() int64 { return b.to - b.from }

// blockAt returns the block that contains pos. A block has about `size` bytes, but at least one chunk.
func (m *manifest) blockAt(pos, size int64) block {
	if m.transformed() {
		size = max(size/m.chunkSize, 1) * m.chunkSize
	}
	from := pos - pos%size
	return block{from, min(from+size, m.size)}
}

// scratchBytes returns the memory that readBlock needs beside its result.
func (m *manifest) scratchBytes(b block) int64 {
	if !m.transformed() {
		return 0
	}
	return m.storedPosition(b.to) - m.storedPosition(b.from)
}

// readBlock fills `into` with a block, using one request.
func (m *manifest) readBlock(ctx context.Context, store objects.Store, b block, into []byte) error {
	key := m.stem + logSuffix
	if !m.transformed() {
		return store.Get(ctx, key, b.from, into)
	}
	stored := getBuffer(m.scratchBytes(b))
	defer putBuffer(stored)
	start := m.storedPosition(b.from)
	if err := store.Get(ctx, key, start, stored); err != nil {
		return err
	}
	for from := b.from; from < b.to; from += m.chunkSize {
		to := min(from+m.chunkSize, b.to)
		chunk := stored[m.storedPosition(from)-start : m.storedPosition(to)-start]
		if err := m.decodeChunk(into[from-b.from:to-b.from:to-b.from], chunk); err != nil {
			return corrupt(key, "chunk %d: %v", from/m.chunkSize, err)
		}
	}
	return nil
}

// decodeChunk fills `into`, whose capacity must be its length. It overwrites the chunk.
func (m *manifest) decodeChunk(into, chunk []byte) (err error) {
	if !m.compressed {
		_, err = m.cipher.openTo(into[:0], chunk)
		return err
	}
	if m.encrypted() {
		if chunk, err = m.cipher.open(chunk); err != nil {
			return err
		}
	}
	out, err := decompress(into[:0], chunk)
	if err != nil {
		return err
	}
	if len(out) != len(into) {
		return fmt.Errorf("it has %d bytes, not %d", len(out), len(into))
	}
	if &out[0] != &into[0] {
		copy(into, out) // the decoder may move its output to get spare capacity
	}
	return nil
}

// chunkEncoder reads a log file as compressed or encrypted chunks, and records in the manifest where they end.
type chunkEncoder struct {
	m                         *manifest
	log                       io.ReaderAt
	pos, stored               int64 // the bytes that are encoded, and their result
	plain, compressed, sealed []byte
	unread                    []byte
}

func newChunkEncoder(m *manifest, log io.ReaderAt) *chunkEncoder {
	size := min(m.chunkSize, m.size)
	e := &chunkEncoder{m: m, log: log, plain: getBuffer(size)}
	if m.compressed {
		e.compressed = getBuffer(maxStoredChunk(size))
	}
	if m.encrypted() {
		e.sealed = getBuffer(maxStoredChunk(size))
	}
	return e
}

func (e *chunkEncoder) close() {
	putBuffer(e.plain)
	putBuffer(e.compressed)
	putBuffer(e.sealed)
}

func (e *chunkEncoder) Read(p []byte) (int, error) {
	if len(e.unread) == 0 {
		if err := e.encodeNext(); err != nil {
			return 0, err
		}
	}
	n := copy(p, e.unread)
	e.unread = e.unread[n:]
	return n, nil
}

func (e *chunkEncoder) encodeNext() error {
	if e.pos == e.m.size {
		return io.EOF
	}
	chunk := e.plain[:min(e.m.chunkSize, e.m.size-e.pos)]
	if _, err := e.log.ReadAt(chunk, e.pos); err != nil {
		return err
	}
	e.pos += int64(len(chunk))
	if e.m.compressed {
		chunk = compress(e.compressed[:0], chunk)
	}
	if e.m.encrypted() {
		chunk = e.m.cipher.seal(e.sealed[:0], chunk)
	}
	e.unread = chunk
	if e.stored += int64(len(chunk)); e.m.compressed {
		e.m.chunkEnds = append(e.m.chunkEnds, e.stored)
	}
	return nil
}
