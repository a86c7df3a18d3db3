package dump

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path/filepath"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// entries calls f for every entry of an index, beginning at the position pos. The argument width is
// the size of an entry in bytes. An incomplete entry at the end is reported as damage.
func entries(file vfs.File, pos, size int64, width int, f func(pos int64, e []byte) error) error {
	buf := make([]byte, chunk/width*width)
	for pos < size {
		b := buf[:min(int64(len(buf)), size-pos)]
		if err := readAt(file, b, pos); err != nil {
			return err
		}
		for ; len(b) >= width; b, pos = b[width:], pos+int64(width) {
			if err := f(pos, b[:width]); err != nil {
				return err
			}
		}
		if len(b) > 0 {
			return broken(pos, "%d bytes are not a whole entry of %d", len(b), width)
		}
	}
	return nil
}

// errPadding ends the reading of an index at the first entry that contains only zeros. Kafka
// preallocates the index of an active segment, so zeros follow after the last entry.
var errPadding = errors.New("padding")

// indexEntries calls show for each entry of an index, and returns the position after the last one. An entry of zeros
// marks the end of the entries: after it, only zeros may follow.
func indexEntries(f vfs.File, size int64, width int, show func(pos int64, e []byte) error) (end int64, _ error) {
	err := entries(f, 0, size, width, func(pos int64, e []byte) error {
		if end = pos; allZero(e) {
			return errPadding
		}
		return show(pos, e)
	})
	if !errors.Is(err, errPadding) {
		return size, err
	}
	if l := (&log{f: f, size: size, buf: make([]byte, chunk)}); !l.onlyZeros(end) {
		return end, broken(end, "an entry of zeros, and others behind it")
	}
	return end, nil
}

// index prints an index.
func (d *dumper) index(f vfs.File, size int64, width int, show func(pos int64, e []byte) error) error {
	end, err := indexEntries(f, size, width, show)
	if err == nil && end < size {
		d.out.line("padding", num("position", end), num("bytes", size-end))
	}
	return err
}

// offsetIndex prints an offset index. An entry has a relative offset (int32) and a position (int32).
func (d *dumper) offsetIndex(f vfs.File, size int64) error {
	base, _ := baseOf(filepath.Base(f.Name()))
	last, where := ids.Offset(-1), int64(-1)
	return d.index(f, size, 8, func(pos int64, e []byte) error {
		a := segment.OffsetIndex(e).At(base, 0)
		d.out.line("entry", num("offset", a.Offset), num("position", a.Position))
		if a.Offset <= last || a.Position <= where {
			d.tell(&damage{pos, "the entry is not above the one before"})
		}
		last, where = a.Offset, a.Position
		return d.out.err
	})
}

// timeIndex prints a time index. An entry has a timestamp (int64) and a relative offset (int32).
func (d *dumper) timeIndex(f vfs.File, size int64) error {
	base, _ := baseOf(filepath.Base(f.Name()))
	last := segment.TimestampOffset{Timestamp: -1, Offset: -1}
	return d.index(f, size, 12, func(pos int64, e []byte) error {
		a := segment.TimeIndex(e).At(base, 0)
		d.out.line("entry", num("timestamp", a.Timestamp), num("offset", a.Offset))
		if a.Timestamp <= last.Timestamp || a.Offset < last.Offset {
			d.tell(&damage{pos, "the entry is not above the one before"})
		}
		last = a
		return d.out.err
	})
}

// txnIndex prints an index of aborted transactions. An entry has a version (int16), the producer id,
// the first and the last offset of the transaction, and the last stable offset.
func (d *dumper) txnIndex(f vfs.File, size int64) error {
	return entries(f, 0, size, 34, func(pos int64, e []byte) error {
		list, err := segment.ParseAbortedTxns(f.Name(), e)
		var bad *segment.CorruptError
		if errors.As(err, &bad) {
			d.tell(&damage{pos, bad.Reason})
			return d.out.err
		}
		for _, a := range list {
			d.out.line("aborted", num("producerId", a.ProducerID), num("firstOffset", a.First), num("lastOffset", a.Last), num("lastStableOffset", a.LastStable))
		}
		return d.out.err
	})
}

// producers prints a snapshot of producer state. storage/producers describes the format.
func (d *dumper) producers(f vfs.File, size int64) error {
	header := func(version int16, count int32) {
		d.out.line("snapshot", num("version", version), num("producers", count))
	}
	return producerEntries(f, size, header, func(i producers.Info) error {
		d.out.line("producer", num("producerId", i.ProducerID), num("producerEpoch", i.Epoch), num("lastSequence", i.LastSequence),
			num("lastOffset", i.LastOffset), num("offsetDelta", i.OffsetDelta), num("timestamp", i.Timestamp),
			num("coordinatorEpoch", i.CoordinatorEpoch), num("currentTxnFirstOffset", i.TxnFirst))
		return d.out.err
	})
}

// recentBatches prints the last batches of each producer. The file is never synced, so an incomplete one is no damage.
func (d *dumper) recentBatches(f vfs.File, size int64) error {
	b := make([]byte, min(size, 1<<30))
	if err := readAt(f, b, 0); err != nil {
		return err
	}
	batches, err := producers.ParseRecent(b)
	if err != nil {
		d.out.line("ignored", text("problem", err.Error()))
	}
	for _, r := range batches {
		d.out.line("recent", num("producerId", r.ProducerID), num("lastSequence", r.LastSequence), num("lastOffset", r.LastOffset),
			num("offsetDelta", r.OffsetDelta), num("timestamp", r.Timestamp), num("appendedAt", r.AppendedAt))
	}
	return d.out.err
}

// producerEntries passes the header and each producer of a snapshot to the functions, and then verifies the checksum.
func producerEntries(f vfs.File, size int64, header func(version int16, count int32), show func(producers.Info) error) error {
	head := make([]byte, producers.SnapshotHeaderSize)
	if err := readAt(f, head, 0); err != nil {
		return err
	}
	version, want := int16(binary.BigEndian.Uint16(head)), binary.BigEndian.Uint32(head[2:])
	count := int32(binary.BigEndian.Uint32(head[6:]))
	header(version, count)
	if version != 1 {
		return broken(0, "version %d, this reads 1", version)
	}
	sum, n := crc32.Checksum(head[6:], castagnoli), int32(0)
	err := entries(f, producers.SnapshotHeaderSize, size, producers.SnapshotEntrySize, func(_ int64, e []byte) error {
		sum = crc32.Update(sum, castagnoli, e)
		n++
		return show(producers.ReadInfo(e))
	})
	switch {
	case err != nil:
		return err
	case sum != want:
		return broken(2, "the checksum is not that of the bytes")
	case n != count:
		return broken(6, "%d producers announced, %d follow", count, n)
	}
	return nil
}
