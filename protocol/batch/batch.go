// Package batch reads, checks and builds Kafka's record batches of format 2. It also has the control
// records and the four compression codecs, and reads the older formats (legacy.go).
//
//	offset size field                          changed by
//	     0    8 base offset                    the leader, in place
//	     8    4 length of the batch after this field
//	    12    4 partition leader epoch         the leader, in place
//	    16    1 magic (2)
//	    17    4 CRC-32C of all bytes from 21 on
//	    21    2 attributes
//	    23    4 last offset delta
//	    27    8 base timestamp (ms), or the delete horizon (attribute bit 6)
//	    35    8 max timestamp (ms)
//	    43    8 producer id, -1 none
//	    51    2 producer epoch, -1 none
//	    53    4 base sequence, -1 none
//	    57    4 record count
//	    61      records, compressed as a whole by the codec of the attributes
//
//	attributes: bits 0-2 codec, 3 timestamp type (1: log append time),
//	            4 transactional, 5 control, 6 delete horizon, the rest 0
//
// The function Next returns the next batch of a Produce request. Check, VerifyCRC and Validate check
// the header, the checksum and the records of the batch. SetBaseOffset and SetLeaderEpoch change the
// batch in place, and the same bytes are written to the log. The CRC does not include the base offset
// and the epoch, so the CRC remains valid.
//
// Invariants: a View has exactly one batch. Keys, values and header values alias the buffer of the
// batch. No input causes a panic, or more allocations than the limit of the caller.
package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// HeaderSize is the size of a batch without records, in bytes.
	HeaderSize = 61
	// LogOverhead is the size, in bytes, of the first two fields: the base offset and the length. The
	// value of the length field does not include these two fields.
	LogOverhead = 12
	// Magic is the format version of this package.
	Magic = 2
	// NoTimestamp is the value for a record without a timestamp.
	NoTimestamp = -1
	// NoProducerID, NoProducerEpoch and NoSequence are the values of a batch without an idempotent producer.
	NoProducerID    = -1
	NoProducerEpoch = -1
	NoSequence      = -1
)

// Positions of the fields in the header.
const (
	atBaseOffset      = 0
	atLength          = 8
	atLeaderEpoch     = 12
	atMagic           = 16
	atCRC             = 17
	atAttributes      = 21
	atLastOffsetDelta = 23
	atBaseTimestamp   = 27
	atMaxTimestamp    = 35
	atProducerID      = 43
	atProducerEpoch   = 51
	atBaseSequence    = 53
	atCount           = 57
)

// Errors of this package, wrapped with their context.
var (
	// ErrIncomplete: the buffer ends within a batch.
	ErrIncomplete = errors.New("incomplete record batch")
	// ErrCorrupt: the length is impossible, or the CRC does not match.
	ErrCorrupt = errors.New("corrupt record batch")
	// ErrDecompress: the records cannot be decompressed, or the codec does not exist. Kafka answers
	// UNKNOWN_SERVER_ERROR.
	ErrDecompress = errors.New("record batch does not decompress")
	// ErrMagic: the message format is not version 2.
	ErrMagic = errors.New("unsupported message format")
	// ErrInvalid: the content of the batch is inconsistent.
	ErrInvalid = errors.New("invalid record batch")
	// ErrTooLarge: the records need more memory than the caller allows.
	ErrTooLarge = errors.New("record batch is too large")
)

// View is a complete batch. It aliases the buffer that it was read from.
type View []byte

// TimestampType is the meaning of a record's timestamp.
type TimestampType uint8

// The timestamp types of message.timestamp.type.
const (
	CreateTime TimestampType = iota
	LogAppendTime
)

// Attributes of a batch.
const (
	codecMask     = 0x07
	appendTimeBit = 0x08
	txnBit        = 0x10
	controlBit    = 0x20
	horizonBit    = 0x40
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Next splits buf after its first batch. It checks only the magic byte and the length. If buf is empty
// or contains only a part of the batch, the error is ErrIncomplete.
func Next(buf []byte) (v View, rest []byte, err error) {
	size, err := Size(buf)
	if err != nil {
		return nil, buf, err
	}
	if size > len(buf) {
		return nil, buf, fmt.Errorf("%w: %d of %d bytes", ErrIncomplete, len(buf), size)
	}
	return View(buf[:size:size]), buf[size:], nil
}

// Size returns the size, in bytes, of the batch at the beginning of buf, including LogOverhead. buf
// must contain at least 17 bytes.
func Size(buf []byte) (int, error) {
	if len(buf) <= atMagic {
		return 0, fmt.Errorf("%w: %d bytes", ErrIncomplete, len(buf))
	}
	if m := int8(buf[atMagic]); m != Magic {
		return 0, magicError(m)
	}
	length := int32(binary.BigEndian.Uint32(buf[atLength:]))
	if length < HeaderSize-LogOverhead {
		return 0, fmt.Errorf("%w: length %d is below that of a header", ErrCorrupt, length)
	}
	return int(length) + LogOverhead, nil
}

// magicError returns the error for a batch that does not have format 2: ErrMagic if the format is
// older, and ErrCorrupt if it is unknown.
func magicError(m int8) error {
	if m < 0 || m > Magic {
		return fmt.Errorf("%w: magic %d", ErrCorrupt, m)
	}
	return fmt.Errorf("%w: magic %d", ErrMagic, m)
}

// Len returns the size of the batch in bytes.
func (v View) Len() int { return len(v) }

// BaseOffset returns the offset of the first record that the producer wrote. Compaction may have removed the record.
func (v View) BaseOffset() ids.Offset { return ids.Offset(v.int64(atBaseOffset)) }

// LastOffset returns the offset of the last record that the producer wrote. Compaction does not change it.
func (v View) LastOffset() ids.Offset { return v.BaseOffset() + ids.Offset(v.LastOffsetDelta()) }

// NextOffset returns the offset after the batch.
func (v View) NextOffset() ids.Offset { return v.LastOffset() + 1 }

// LastOffsetDelta returns LastOffset minus BaseOffset.
func (v View) LastOffsetDelta() int32 { return v.int32(atLastOffsetDelta) }

// LeaderEpoch returns the epoch of the leader that appended the batch.
func (v View) LeaderEpoch() ids.LeaderEpoch { return ids.LeaderEpoch(v.int32(atLeaderEpoch)) }

// CRC returns the checksum in the header.
func (v View) CRC() uint32 { return binary.BigEndian.Uint32(v[atCRC:]) }

// Attributes returns the attributes.
func (v View) Attributes() uint16 { return binary.BigEndian.Uint16(v[atAttributes:]) }

// Codec returns the codec of the records. It may be a number that is not a valid codec.
func (v View) Codec() Codec { return Codec(v.Attributes() & codecMask) }

// TimestampType returns the meaning of the timestamps.
func (v View) TimestampType() TimestampType {
	if v.Attributes()&appendTimeBit != 0 {
		return LogAppendTime
	}
	return CreateTime
}

// IsTransactional reports whether the batch is part of a transaction.
func (v View) IsTransactional() bool { return v.Attributes()&txnBit != 0 }

// IsControl reports whether the batch has control records, which only brokers write.
func (v View) IsControl() bool { return v.Attributes()&controlBit != 0 }

// HasDeleteHorizon reports whether BaseTimestamp is the time after which the cleaner may remove the tombstones or markers of
// the batch (KIP-534).
func (v View) HasDeleteHorizon() bool { return v.Attributes()&horizonBit != 0 }

// BaseTimestamp returns the timestamp, in ms, to which the timestamp deltas of the records are added.
func (v View) BaseTimestamp() int64 { return v.int64(atBaseTimestamp) }

// MaxTimestamp returns the largest timestamp of the batch in ms. For LogAppendTime it is the timestamp of every record.
func (v View) MaxTimestamp() int64 { return v.int64(atMaxTimestamp) }

// ProducerID returns the id of the idempotent producer, or NoProducerID.
func (v View) ProducerID() int64 { return v.int64(atProducerID) }

// HasProducerID reports whether the batch comes from an idempotent producer.
func (v View) HasProducerID() bool { return v.ProducerID() > NoProducerID }

// ProducerEpoch returns the epoch of the producer id.
func (v View) ProducerEpoch() int16 { return int16(binary.BigEndian.Uint16(v[atProducerEpoch:])) }

// BaseSequence returns the sequence number of the first record, or NoSequence.
func (v View) BaseSequence() int32 { return v.int32(atBaseSequence) }

// LastSequence returns the sequence number of the last record, or NoSequence. The sequence number
// 2^31-1 is followed by 0.
func (v View) LastSequence() int32 {
	if v.BaseSequence() == NoSequence {
		return NoSequence
	}
	return AddSequence(v.BaseSequence(), v.LastOffsetDelta())
}

// AddSequence returns the sum of the sequence number seq and delta. The sequence number 2^31-1 is
// followed by 0. Neither seq nor delta may be negative.
func AddSequence(seq, delta int32) int32 { return int32((int64(seq) + int64(delta)) & 0x7fffffff) }

// Count returns the number of records.
func (v View) Count() int32 { return v.int32(atCount) }

// Payload returns the bytes after the header, which are the records, compressed if there is a codec.
func (v View) Payload() []byte { return v[HeaderSize:] }

func (v View) int32(at int) int32 { return int32(binary.BigEndian.Uint32(v[at:])) }
func (v View) int64(at int) int64 { return int64(binary.BigEndian.Uint64(v[at:])) }

// SetBaseOffset sets the offset of the first record.
func (v View) SetBaseOffset(o ids.Offset) {
	binary.BigEndian.PutUint64(v[atBaseOffset:], uint64(o))
}

// SetLeaderEpoch sets the epoch of the leader that appends the batch.
func (v View) SetLeaderEpoch(e ids.LeaderEpoch) {
	binary.BigEndian.PutUint32(v[atLeaderEpoch:], uint32(e))
}

// SetTimestamps sets the timestamp type and the largest timestamp, and updates the CRC. For LogAppendTime the timestamp
// applies to every record.
func (v View) SetTimestamps(t TimestampType, maxTimestamp int64) {
	if v.TimestampType() == t && v.MaxTimestamp() == maxTimestamp {
		return
	}
	attributes := v.Attributes() &^ appendTimeBit
	if t == LogAppendTime {
		attributes |= appendTimeBit
	}
	binary.BigEndian.PutUint16(v[atAttributes:], attributes)
	binary.BigEndian.PutUint64(v[atMaxTimestamp:], uint64(maxTimestamp))
	v.setCRC()
}

// ClearProducer makes the batch one without a producer id and outside any transaction, and updates the CRC.
func (v View) ClearProducer() { v.SetProducer(Producer{NoProducerID, NoProducerEpoch, NoSequence}) }

// SetProducer gives the batch to an idempotent producer, outside any transaction, and updates the CRC.
func (v View) SetProducer(p Producer) {
	binary.BigEndian.PutUint16(v[atAttributes:], v.Attributes()&^txnBit)
	binary.BigEndian.PutUint64(v[atProducerID:], uint64(p.ID))
	binary.BigEndian.PutUint16(v[atProducerEpoch:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(v[atBaseSequence:], uint32(p.Sequence))
	v.setCRC()
}

// ClearDeleteHorizon lets the cleaner set a new time for the batch's tombstones, and updates the CRC. The base timestamp
// stays, because the timestamps of the records are relative to it.
func (v View) ClearDeleteHorizon() {
	binary.BigEndian.PutUint16(v[atAttributes:], v.Attributes()&^horizonBit)
	v.setCRC()
}

func (v View) setCRC() { binary.BigEndian.PutUint32(v[atCRC:], v.checksum()) }

func (v View) checksum() uint32 { return crc32.Checksum(v[atAttributes:], castagnoli) }

// VerifyCRC returns an error if the checksum in the header does not match the content of the batch.
func (v View) VerifyCRC() error {
	if got := v.checksum(); got != v.CRC() {
		return fmt.Errorf("%w: CRC is %08x, header says %08x", ErrCorrupt, got, v.CRC())
	}
	return nil
}

// Check checks the codec, the record count and the offsets in the header. It does not compare the count with the offsets,
// because compaction removes records; see CheckProduced.
func (v View) Check() error {
	count, delta := v.Count(), v.LastOffsetDelta()
	switch {
	case !v.Codec().Valid():
		return fmt.Errorf("%w: codec %d", ErrDecompress, v.Codec())
	case count < 0 || delta < 0:
		return fmt.Errorf("%w: count %d, last offset delta %d", ErrInvalid, count, delta)
	case int64(count) > int64(delta)+1:
		return fmt.Errorf("%w: %d records within %d offsets", ErrInvalid, count, int64(delta)+1)
	case v.Codec() == None && int64(count) > int64(len(v.Payload())/minRecordSize):
		return fmt.Errorf("%w: %d records in %d bytes", ErrInvalid, count, len(v.Payload()))
	case v.BaseOffset() < 0 || v.NextOffset() <= v.BaseOffset():
		return fmt.Errorf("%w: base offset %d, last offset delta %d", ErrInvalid, v.BaseOffset(), delta)
	}
	return nil
}

// CheckProduced checks a batch from a producer. In addition to the conditions of Check, the batch must
// not be empty, must have one record for each offset, and must begin at offset 0.
func (v View) CheckProduced() error {
	if err := v.Check(); err != nil {
		return err
	}
	switch {
	case v.Count() == 0:
		return fmt.Errorf("%w: no records", ErrInvalid)
	case v.Count() != v.LastOffsetDelta()+1:
		return fmt.Errorf("%w: %d records, last offset delta %d", ErrInvalid, v.Count(), v.LastOffsetDelta())
	case v.HasProducerID() && v.BaseSequence() < 0:
		return fmt.Errorf("%w: producer %d with base sequence %d", ErrInvalid, v.ProducerID(), v.BaseSequence())
	}
	return nil
}
