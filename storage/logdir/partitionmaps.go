package logdir

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// partitionMaps holds the maps from which Dir.lines is built. Each change outdates those lines, so it must go through a
// method below. Only a checkpoint writes to watermark directly, because it updates its lines too. Set.mu guards all fields.
type partitionMaps struct {
	logs      map[ids.TopicPartition]*entry
	found     map[ids.TopicPartition]*Dir // partitions that exist but were not opened yet
	watermark Offsets                     // the high watermarks in the checkpoint files
	changes   int64
}

func newPartitionMaps() partitionMaps {
	return partitionMaps{logs: map[ids.TopicPartition]*entry{}, found: map[ids.TopicPartition]*Dir{}, watermark: Offsets{}}
}

func (m *partitionMaps) setLog(tp ids.TopicPartition, log *partlog.Log, d *Dir) {
	m.logs[tp] = &entry{log, d}
	delete(m.found, tp)
	m.changes++
}

func (m *partitionMaps) setFound(tp ids.TopicPartition, d *Dir) {
	m.found[tp] = d
	m.changes++
}

func (m *partitionMaps) setWatermark(tp ids.TopicPartition, offset ids.Offset) {
	m.watermark[tp] = offset
	m.changes++
}

func (m *partitionMaps) deleteWatermark(tp ids.TopicPartition) {
	delete(m.watermark, tp)
	m.changes++
}

func (m *partitionMaps) deletePartition(tp ids.TopicPartition) {
	delete(m.logs, tp)
	delete(m.found, tp)
	m.deleteWatermark(tp)
}
