package logdir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Names of a directory's files. A checkpoint has a version, the number of entries and a
// line for each partition:
//
//	0
//	2
//	orders 0 1500
//	orders 1 7
const (
	RecoveryFile    = "recovery-point-offset-checkpoint"
	StartFile       = "log-start-offset-checkpoint"
	ReplicationFile = "replication-offset-checkpoint"
	CleanerFile     = "cleaner-offset-checkpoint"
	// CleanFile exists only after a clean shutdown. It contains {"version":0,"brokerEpoch":17}, for
	// example.
	CleanFile = ".kafka_cleanshutdown"
	// LockFile is locked while a process uses the directory.
	LockFile = ".lock"
)

// ErrCheckpoint is returned for an invalid checkpoint file.
var ErrCheckpoint = errors.New("invalid offset checkpoint")

// Offsets holds the entries of a checkpoint file.
type Offsets map[ids.TopicPartition]ids.Offset

// EncodeOffsets returns the contents of a checkpoint file, sorted by partition.
func EncodeOffsets(o Offsets) []byte {
	b := appendHeader(make([]byte, 0, 16+32*len(o)), len(o))
	for _, tp := range slices.SortedFunc(maps.Keys(o), comparePartitions) {
		b = appendOffset(b, tp, o[tp])
	}
	return b
}

func comparePartitions(a, b ids.TopicPartition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func appendHeader(b []byte, entries int) []byte {
	return append(strconv.AppendInt(append(b, "0\n"...), int64(entries), 10), '\n')
}

func appendOffset(b []byte, tp ids.TopicPartition, off ids.Offset) []byte {
	b = append(append(b, tp.Topic...), ' ')
	b = append(strconv.AppendInt(b, int64(tp.Partition), 10), ' ')
	return append(strconv.AppendInt(b, int64(off), 10), '\n')
}

// ParseOffsets parses the contents of a checkpoint file.
func ParseOffsets(b []byte) (Offsets, error) {
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(lines) < 2 || lines[0] != "0" {
		return nil, fmt.Errorf("%w: no version 0 and count in the first two lines", ErrCheckpoint)
	}
	if n, err := strconv.Atoi(lines[1]); err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("%w: %q entries announced, %d lines follow", ErrCheckpoint, lines[1], len(lines)-2)
	}
	out := make(Offsets, len(lines)-2)
	for i, line := range lines[2:] {
		f := strings.Fields(line)
		if len(f) != 3 {
			return nil, fmt.Errorf("%w: line %d: %.80q", ErrCheckpoint, i+3, line)
		}
		p, err1 := strconv.ParseInt(f[1], 10, 32)
		off, err2 := strconv.ParseInt(f[2], 10, 64)
		if err1 != nil || err2 != nil || p < 0 || off < 0 {
			return nil, fmt.Errorf("%w: line %d: %.80q", ErrCheckpoint, i+3, line)
		}
		out[ids.TopicPartition{Topic: f[0], Partition: int32(p)}] = ids.Offset(off)
	}
	return out, nil
}

// ReadOffsets reads a checkpoint file. If the file is missing, the result has no entries.
func ReadOffsets(fsys vfs.FS, dir, name string) (Offsets, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+name, 1<<30)
	if errors.Is(err, fs.ErrNotExist) {
		return Offsets{}, nil
	}
	if err != nil {
		return nil, err
	}
	o, err := ParseOffsets(b)
	if err != nil {
		return nil, fmt.Errorf("%s/%s: %w", dir, name, err)
	}
	return o, nil
}

// WriteOffsets replaces a checkpoint file atomically and durably.
func WriteOffsets(fsys vfs.FS, dir, name string, o Offsets) error {
	return partlog.ReplaceFile(fsys, dir+"/"+name, EncodeOffsets(o))
}

// ReplaceFile replaces a file of the directory atomically and durably. A write that hangs shows in Stall.
func (d *Dir) ReplaceFile(name string, data []byte) error {
	return partlog.ReplaceFile(d.fs, d.Path+"/"+name, data)
}

type cleanShutdown struct {
	Version     int    `json:"version"`
	BrokerEpoch *int64 `json:"brokerEpoch"`
}

// takeClean reports whether the directory was closed cleanly. It removes the
// clean-shutdown file durably, so that a later crash is noticed.
func takeClean(fsys vfs.FS, dir string) (clean bool, brokerEpoch int64, err error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+CleanFile, 64<<10)
	if errors.Is(err, fs.ErrNotExist) {
		return false, -1, nil
	}
	if err != nil {
		return false, -1, err
	}
	var c cleanShutdown
	brokerEpoch = -1
	if json.Unmarshal(b, &c) == nil && c.BrokerEpoch != nil { // before Kafka 3.7 the file was empty
		brokerEpoch = *c.BrokerEpoch
	}
	if err := deletion.Remove(fsys, dir+"/"+CleanFile, deletion.NoRecords); err != nil {
		return false, -1, err
	}
	return true, brokerEpoch, fsys.SyncDir(dir)
}

func writeClean(fsys vfs.FS, dir string, brokerEpoch int64) error {
	b, err := json.Marshal(cleanShutdown{0, &brokerEpoch})
	if err != nil {
		return err
	}
	return partlog.ReplaceFile(fsys, dir+"/"+CleanFile, b)
}
