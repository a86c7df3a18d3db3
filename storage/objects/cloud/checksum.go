package cloud

import (
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"sync"
)

var errOtherChecksum = errors.New("the stored object has another checksum than the bytes that were sent")

const copyBufferBytes = 256 << 10

var copyBuffers = sync.Pool{New: func() any { return new([copyBufferBytes]byte) }}

// digest adds a body to a hash, and returns the sum. Checksums are sent in headers, so this takes a pass of its own.
func digest(h hash.Hash, body *io.SectionReader) ([]byte, error) {
	buffer := copyBuffers.Get().(*[copyBufferBytes]byte)
	defer copyBuffers.Put(buffer)
	_, err := io.CopyBuffer(h, fromStart(body), buffer[:])
	return h.Sum(nil), err
}

func newCRC32C() hash.Hash32 { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }
