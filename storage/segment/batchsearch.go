package segment

import (
	"errors"
	"fmt"
	"io"

	"github.com/gregorbroker/gregor/protocol/batch"
)

const (
	searchChunk = 64 << 10
	// maxFalseHeaders bounds the work for one search, because the value of a record may look like many batch headers.
	maxFalseHeaders = 1000
)

// BatchSearch finds the batches of a file whose checksums are right, also after invalid bytes.
type BatchSearch struct {
	file Source
	size int64
	buf  []byte
}

// NewBatchSearch returns a search in a file of the given size.
func NewBatchSearch(f Source, size int64) *BatchSearch {
	return &BatchSearch{file: f, size: size, buf: make([]byte, searchChunk)}
}

// Next returns the first whole batch at or after a position, or io.EOF.
func (s *BatchSearch) Next(pos int64) (Header, int64, error) {
	const magicAt = 16
	falseHeaders := 0
	for length := int64(batch.HeaderSize); s.size-pos >= batch.HeaderSize; length = searchChunk { // most batches begin at pos
		chunk := s.buf[:min(length, s.size-pos)]
		if _, err := s.file.ReadAt(chunk, pos); err != nil {
			return Header{}, 0, fmt.Errorf("at byte %d: %w", pos, err)
		}
		for ; len(chunk) >= batch.HeaderSize; chunk, pos = chunk[1:], pos+1 {
			if chunk[magicAt] != batch.Magic {
				continue
			}
			h, invalid := ParseHeader(chunk)
			lostOffset := h.Base == 0 && pos > 0 // the checksum does not cover it
			if invalid != "" || lostOffset || int64(h.Size) > s.size-pos {
				continue
			}
			err := VerifyBatches(s.file, pos, pos+int64(h.Size))
			falseHeaders++
			if !errors.Is(err, ErrCorrupt) || falseHeaders > maxFalseHeaders {
				return h, pos, err
			}
		}
	}
	return Header{}, 0, io.EOF
}
