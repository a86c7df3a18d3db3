package raftio

import (
	"encoding/binary"
	"hash/crc32"
	"os"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// committedFile says up to which offset the log is committed, so that a node refuses another history also after a kill.
// It holds a CRC-32 and a history with one epoch. Unlike highWatermarkFile it is written at each commit and never flushed,
// so it says nothing about what is on the disk. Kafka ignores the file.
const committedFile = privatefile.LastCommitted

// keepCommitted writes committedFile.
func (s *store) keepCommitted(h raft.History) (err error) {
	if h.End <= s.committedEnd {
		return nil
	}
	if s.committed == nil {
		f, err := s.fs.OpenFile(s.dir+"/"+committedFile, os.O_RDWR|os.O_CREATE)
		if err != nil {
			return err
		}
		s.committed = f
	}
	b := encodeHistory(h.Latest(1))
	if _, err = s.committed.WriteAt(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b)), b...), 0); err == nil {
		s.committedEnd = h.End
	}
	return err
}

// loadCommitted returns the offset up to which the log is committed according to committedFile. It is 0 if the file is
// missing, damaged, or about other records. After a power cut, each of these is normal.
func (s *store) loadCommitted(log raft.History) ids.Offset {
	b, err := vfs.ReadFile(s.fs, s.dir+"/"+committedFile, 64)
	if err != nil || len(b) < crc32.Size || binary.BigEndian.Uint32(b) != crc32.ChecksumIEEE(b[crc32.Size:]) {
		return 0
	}
	h := decodeHistory(b[crc32.Size:])
	if h == nil || len(h.Before(log.End).Epochs) == 0 || h.Contradicts(log) {
		return 0
	}
	return min(h.End, log.End)
}
