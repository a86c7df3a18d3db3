package segment

import (
	"fmt"
	"io"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A message of format 0 or 1 counts as a batch without a producer and without a leader epoch. The header of a compressed
// one lacks its first offset and its count. So ParseHeader describes only its last record, and Scanner, Reader and Decoder
// decompress it.

// parseOtherHeader is ParseHeader for everything but a whole header of format 2.
func parseOtherHeader(b []byte) (h Header, reason string) {
	m, err := batch.ParseLegacy(b)
	switch {
	case err == nil:
		return Header{Base: m.Last, Last: m.Last, Size: m.Size, Epoch: ids.NoEpoch, Attributes: int16(m.Attributes), Legacy: true,
			BaseTimestamp: m.Timestamp, MaxTimestamp: m.Timestamp, Count: 1,
			ProducerID: batch.NoProducerID, ProducerEpoch: batch.NoProducerEpoch, BaseSequence: batch.NoSequence}, ""
	case len(b) < batch.HeaderSize:
		return h, "the log ends within a batch header"
	case m.Size < batch.MinLegacySize:
		return h, fmt.Sprintf("batch length %d is less than a header", m.Size-batch.LogOverhead)
	}
	return h, fmt.Sprintf("magic %d", b[16])
}

// Codec returns the codec with which the batch is stored.
func (h *Header) Codec() batch.Codec { return batch.Codec(h.Attributes & 7) }

// Decoder verifies stored batches of every format. The zero value is ready, and only one goroutine may use it.
type Decoder struct{ upgrader *batch.Upgrader }

// Next returns the first batch of buf, whose CRC is right. The header has its stored size. The view has format 2, and is valid
// until the next call. The errors are those of package batch.
func (d *Decoder) Next(buf []byte) (h Header, v batch.View, err error) {
	if batch.IsLegacy(buf) {
		h, _ = ParseHeader(buf) // upgrade finds the same faults
		v, err = d.upgrade(&h, buf)
		return h, v, err
	}
	if v, _, err = batch.Next(buf); err != nil {
		return h, nil, err
	}
	h, reason := ParseHeader(v)
	if reason != "" {
		return h, nil, fmt.Errorf("%w: %s", batch.ErrCorrupt, reason)
	}
	return h, v, v.VerifyCRC()
}

// upgrade returns a message as a batch, and completes its header.
func (d *Decoder) upgrade(h *Header, message []byte) (batch.View, error) {
	if d.upgrader == nil {
		d.upgrader = new(batch.Upgrader)
	}
	v, _, err := d.upgrader.Next(message)
	if err == nil {
		h.Base, h.Count, h.BaseTimestamp = v.BaseOffset(), v.Count(), v.BaseTimestamp()
	}
	return v, err
}

// complete reads the compressed message at pos for its header. A Scanner passes damaged records, so they are no error.
func (s *Scanner) complete(h *Header, pos int64) error {
	message := make([]byte, h.Size)
	n, err := s.f.ReadAt(message, pos)
	_, _ = s.decoder.upgrade(h, message[:n])
	return nilIf(err, io.EOF)
}
