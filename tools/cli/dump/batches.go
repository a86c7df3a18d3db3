package dump

import (
	"errors"
	"hash/crc32"
	"io"
	"path/filepath"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// maxBatch is the maximum size of a batch whose records are printed, in bytes. Of larger batches, only
	// the header is printed.
	maxBatch = 128 << 20
	// unpacked is the maximum size of the decompressed records of a batch, in bytes.
	unpacked = 512 << 20
	chunk    = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// log holds the state while a file of batches is printed.
type log struct {
	*dumper
	f       vfs.File
	size    int64
	decoder Decoder
	buf     []byte
}

// batches prints a segment, or a snapshot of the metadata. After damage it continues at the next whole batch, because the
// file may have the last copy of those records.
func (d *dumper) batches(f vfs.File, size int64) error {
	l := &log{dumper: d, f: f, size: size, decoder: d.decoderFor(f.Name()), buf: make([]byte, chunk)}
	for pos := int64(0); pos < size; {
		n, err := l.batch(pos)
		if bad, isDamage := errors.AsType[*damage](err); isDamage {
			if _, next, end := segment.NewBatchSearch(f, size).Next(pos + 1); end == nil {
				l.tell(bad)
				n, err = next-pos, l.out.err
			}
		}
		if err != nil || n == 0 {
			return err
		}
		pos += n
	}
	return nil
}

// batch prints the batch at pos and returns its size, or 0 at the end of the file.
func (l *log) batch(pos int64) (int64, error) {
	head := make([]byte, min(batch.HeaderSize, l.size-pos))
	if err := readAt(l.f, head, pos); err != nil {
		return 0, err
	}
	h, reason := segment.ParseHeader(head)
	if reason != "" && len(head) < batch.HeaderSize {
		if l.zero(pos) {
			return 0, nil
		}
		return 0, broken(pos, "the file ends within the header of a batch, %d bytes behind its begin", l.size-pos)
	}
	if reason != "" {
		if l.zero(pos) {
			return 0, nil
		}
		return 0, broken(pos, "%s", reason)
	}
	rest := l.size - pos
	if int64(h.Size) > rest {
		l.header(&h, batch.View(head), pos, "cut")
		return 0, broken(pos, "a batch of %d bytes, %d are left", h.Size, rest)
	}
	ok, err := l.checksum(head, pos, int64(h.Size))
	if err != nil {
		return 0, err
	}
	if !ok {
		l.header(&h, batch.View(head), pos, "wrong")
		l.tell(&damage{pos, "the checksum is not that of the bytes"})
		return int64(h.Size), l.out.err
	}
	l.header(&h, batch.View(head), pos, "right")
	if l.o.Records {
		l.records(pos, h.Size)
	}
	return int64(h.Size), l.out.err
}

// The method zero reports whether the rest of the file contains only zeros. If so, it prints one line
// for all of them: they are unused space of a preallocated file.
func (l *log) zero(pos int64) bool {
	if !l.onlyZeros(pos) {
		return false
	}
	l.out.line("padding", num("position", pos), num("bytes", l.size-pos))
	return true
}

func (l *log) onlyZeros(pos int64) bool {
	for at := pos; at < l.size; {
		b := l.buf[:min(int64(len(l.buf)), l.size-at)]
		if readAt(l.f, b, at) != nil || !allZero(b) {
			return false
		}
		at += int64(len(b))
	}
	return true
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// checksum returns true if the CRC of a batch is correct. It reads the batch in pieces, to limit the
// memory.
func (l *log) checksum(head []byte, pos, size int64) (bool, error) {
	sum := batch.NewChecksum(head[:batch.MinLegacySize])
	for at := int64(batch.MinLegacySize); at < size; {
		b := l.buf[:min(int64(len(l.buf)), size-at)]
		if err := readAt(l.f, b, pos+at); err != nil {
			return false, err
		}
		sum.Add(b)
		at += int64(len(b))
	}
	return sum.Matches(), nil
}

// header prints the line for a batch. v must contain at least the batch header.
func (l *log) header(h *segment.Header, v batch.View, pos int64, crc string) {
	if h.Legacy {
		m, _ := batch.ParseLegacy(v)
		l.out.line("message", num("position", pos), num("size", h.Size), num("lastOffset", h.Last), num("magic", int(m.Magic)),
			text("codec", h.Codec().String()), num("maxTimestamp", h.MaxTimestamp), text("crc", crc))
		return
	}
	stamps := "create"
	if v.TimestampType() == batch.LogAppendTime {
		stamps = "append"
	}
	fields := []field{
		num("position", pos), num("size", h.Size), num("baseOffset", h.Base), num("lastOffset", h.Last), num("count", h.Count),
		num("leaderEpoch", h.Epoch), text("codec", v.Codec().String()), text("timestamps", stamps), num("maxTimestamp", h.MaxTimestamp),
		num("producerId", h.ProducerID), num("producerEpoch", h.ProducerEpoch), num("baseSequence", h.BaseSequence), num("lastSequence", h.LastSequence()),
		flag("transactional", h.Transactional()), flag("control", h.Control()),
	}
	if v.HasDeleteHorizon() {
		fields = append(fields, num("deleteHorizon", h.BaseTimestamp))
	} else {
		fields = append(fields, num("baseTimestamp", h.BaseTimestamp))
	}
	l.out.line("batch", append(fields, text("crc", crc))...)
}

// records prints the records of the batch at pos. The caller must have verified the checksum of the
// batch.
func (l *log) records(pos int64, size int) {
	if size > maxBatch {
		l.tell(&damage{pos, "the batch is too large for its records to be shown"})
		return
	}
	v := make(batch.View, size)
	err := readAt(l.f, v, pos)
	if err == nil {
		v, _, err = new(batch.Upgrader).Next(v)
	}
	if err == nil {
		err = l.each(v)
	}
	var bad *damage
	switch {
	case errors.As(err, &bad):
		l.tell(bad)
	case err != nil:
		l.tell(&damage{pos, err.Error()})
	}
}

func (l *log) each(v batch.View) error {
	it, err := v.Iterate(unpacked)
	if err != nil {
		return err
	}
	defer it.Release()
	var r batch.Record
	for it.Next(&r) {
		if v.IsControl() {
			l.control(&r)
		} else {
			l.record(&r)
		}
	}
	return it.Err()
}

// readAt fills b. The error has the position at which reading failed.
func readAt(f vfs.File, b []byte, pos int64) error {
	n, err := f.ReadAt(b, pos)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return broken(pos+int64(n), "the file ends here, %d bytes are missing", len(b)-n)
	}
	return broken(pos+int64(n), "%v", err)
}

// decoderFor chooses the decoder by the name of the partition's directory or of the snapshot.
func (d *dumper) decoderFor(name string) Decoder {
	if d.o.Decoder != ByFolder {
		return d.o.Decoder
	}
	switch topic, _ := topicOf(filepath.Base(filepath.Dir(name))); {
	case topic == ids.MetadataTopic || isSnapshot(filepath.Base(name)):
		return Metadata
	case topic == ids.OffsetsTopic:
		return Groups
	case topic == ids.TransactionsTopic:
		return Transactions
	case topic == ids.ShareStateTopic:
		return Shares
	case topic == ids.RemoteMetadataTopic:
		return Remote
	}
	return Plain
}
