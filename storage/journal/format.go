package journal

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// A file is a sequence of frames. Each frame begins at a multiple of blockBytes, and zeros fill its last block.
//
//	frame  [magic: 4 bytes][CRC-32C of the rest: uint32][length of the entries: uint32][lap: uint64] entries
//	entry  [token: uint64][topic id: 16 bytes][partition: int32][segment's base offset: int64][position: uint32]
//	       [length of the data: uint32][length of the topic's name: uint16] name data
//
// The lap counts the uses of the files. It tells the frames of the latest use from older ones after them.
//
// The first entry of a frame has no token, name or data. Its position is a size that the file had durably reached, so a shorter
// file is damaged. The file's first frame, the header, has only that entry. It fits into a sector, so a power cut cannot tear it.
// Files without these entries are valid too; they are empty if their first frame is.

const (
	magic       = 0x47524a31 // "GRJ1"
	blockBytes  = 4096
	frameBytes  = 20                      // of a frame's header
	entryBytes  = 46                      // of an entry's header
	prefixBytes = frameBytes + entryBytes // of a frame's header and first entry
	// maxFrameBytes limits the memory of a journal, and the time for which a commit delays the next one.
	maxFrameBytes = 2 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Entry is a part of a segment's log file.
type Entry struct {
	partlog.Place
	Data []byte
}

// entrySize returns the size of an entry with n bytes of data.
func entrySize(p *partlog.Place, n int) int { return entryBytes + len(p.TP.Topic) + n }

// appendEntryHeader appends all of an entry but its n bytes of data.
func appendEntryHeader(b []byte, p *partlog.Place, n int) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(p.Token))
	b = append(b, p.TopicID[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(p.TP.Partition))
	b = binary.BigEndian.AppendUint64(b, uint64(p.Segment))
	b = binary.BigEndian.AppendUint32(b, uint32(p.Position))
	b = binary.BigEndian.AppendUint32(b, uint32(n))
	b = binary.BigEndian.AppendUint16(b, uint16(len(p.TP.Topic)))
	return append(b, p.TP.Topic...)
}

// sealFrame fills in the prefix of a frame, which ends with its last entry.
func sealFrame(frame []byte, lap uint64, durableSize int64) {
	appendEntryHeader(frame[:frameBytes], &partlog.Place{Position: durableSize}, 0)
	sealHeader(frame, lap)
}

func sealHeader(frame []byte, lap uint64) {
	binary.BigEndian.PutUint32(frame, magic)
	binary.BigEndian.PutUint32(frame[8:], uint32(len(frame)-frameBytes))
	binary.BigEndian.PutUint64(frame[12:], lap)
	binary.BigEndian.PutUint32(frame[4:], crc32.Checksum(frame[8:], castagnoli))
}

// wholeBlocks rounds a size up to a multiple of blockBytes.
func wholeBlocks(n int) int { return (n + blockBytes - 1) / blockBytes * blockBytes }

// frameSize returns the size of the frame with this header, without its padding. It returns 0 if this is no header.
func frameSize(header []byte) int {
	length := binary.BigEndian.Uint32(header[8:])
	if binary.BigEndian.Uint32(header) != magic || length > maxFrameBytes-frameBytes {
		return 0
	}
	return frameBytes + int(length)
}

// parseFrame returns the lap and the entries of a frame, whose data is not copied. ok is false if the frame is not whole.
func parseFrame(frame []byte) (lap uint64, entries []Entry, ok bool) {
	if binary.BigEndian.Uint32(frame[4:]) != crc32.Checksum(frame[8:], castagnoli) {
		return 0, nil, false
	}
	for b := frame[frameBytes:]; len(b) > 0; {
		if len(b) < entryBytes {
			return 0, nil, false
		}
		nameEnd := entryBytes + int64(binary.BigEndian.Uint16(b[44:]))
		end := nameEnd + int64(binary.BigEndian.Uint32(b[40:]))
		if end > int64(len(b)) {
			return 0, nil, false
		}
		entries = append(entries, Entry{
			Place: partlog.Place{
				Token:    partlog.Token(binary.BigEndian.Uint64(b)),
				TopicID:  ids.TopicID(b[8:24]),
				TP:       ids.TopicPartition{Topic: string(b[entryBytes:nameEnd]), Partition: int32(binary.BigEndian.Uint32(b[24:]))},
				Segment:  ids.Offset(binary.BigEndian.Uint64(b[28:])),
				Position: int64(binary.BigEndian.Uint32(b[36:])),
			},
			Data: b[nameEnd:end:end],
		})
		b = b[end:]
	}
	return binary.BigEndian.Uint64(frame[12:]), entries, true
}
