package replica

import (
	"errors"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// LogDir describes a log directory.
type LogDir struct {
	Path        string
	Volume      string // see logdir.Dir.VolumeID
	Freeing     int64  // see logdir.Set.Freeing
	Offline     bool
	Cordoned    bool
	Total, Free int64 // bytes, -1 when unknown
	Strays      logdir.Strays
	Journal     extensions.JournalInfo
	Partitions  []LogDirPartition
}

// LogDirPartition describes a partition in a LogDir.
type LogDirPartition struct {
	TP   ids.TopicPartition
	Size int64
	// Lag is the number of records from the log end to the high watermark. For a future
	// replica it is the number of records that have not been copied yet.
	Lag    int64
	Future bool // a copy that will replace the current log (KIP-113)
}

// LogDirs describes all log directories and their partitions. The directories are in the order of
// log.dirs, and the partitions in no particular order. If the set `wanted` is nil, all partitions are
// included. LogDirs opens the logs of these partitions.
func (m *Manager) LogDirs(wanted map[ids.TopicPartition]bool) []LogDir {
	byID := map[ids.DirectoryID][]LogDirPartition{}
	if wanted == nil {
		for p := range m.Each {
			p.describe(byID)
		}
	}
	for tp := range wanted {
		if p, err := m.Get(tp); err == nil {
			p.describe(byID)
		}
	}
	var out []LogDir
	for _, d := range m.disks.All() {
		if d.Err() != nil || d.Hangs() {
			out = append(out, LogDir{Path: d.Path, Offline: true, Total: -1, Free: -1})
			continue
		}
		out = append(out, m.describe(d, byID[d.ID()]))
	}
	return out
}

func (p *Partition) describe(byID map[ids.DirectoryID][]LogDirPartition) {
	if errors.Is(p.refusal(), ErrOffline) {
		return
	}
	log, err := p.opened()
	if err != nil || !p.lockUnlessStalled() {
		return
	}
	dir, mv := p.dir, p.move
	var copied copyStatus
	if mv != nil && mv.log != nil {
		copied = copyStatus{mv.dir.ID(), mv.log.Size(), log.EndOffset() - mv.log.EndOffset()}
	}
	p.mu.Unlock()
	lag := max(p.highWatermark.Load()-int64(log.EndOffset()), 0)
	byID[dir] = append(byID[dir], LogDirPartition{TP: p.TP(), Size: log.Size(), Lag: lag})
	if copied.dir != (ids.DirectoryID{}) {
		byID[copied.dir] = append(byID[copied.dir], LogDirPartition{TP: p.TP(), Size: copied.size, Lag: int64(copied.behind), Future: true})
	}
}

// MissingRecords returns the records that the log directories lack although nobody has deleted them, by path.
func (m *Manager) MissingRecords() map[string][]logdir.Loss {
	open, out := map[*disks.Disk][]logdir.Loss{}, map[string][]logdir.Loss{}
	for p := range m.Each {
		if log, d := p.log.Load(), p.home.Load(); log != nil && d != nil && !d.Hangs() {
			open[d] = append(open[d], p.integrity.findings(log)...)
		}
	}
	for _, d := range m.disks.All() {
		if d.Err() == nil && !d.Hangs() {
			out[d.Path] = append(open[d], d.Losses()...)
		}
	}
	return out
}

// copyStatus describes the copy of a partition that is moving.
type copyStatus struct {
	dir    ids.DirectoryID
	size   int64
	behind ids.Offset
}

func (m *Manager) describe(disk *disks.Disk, parts []LogDirPartition) LogDir {
	d := disk.Dir
	out := LogDir{Path: d.Path, Volume: d.VolumeID(), Freeing: m.opts.Logs.Retired.Freeing(d), Total: -1, Free: -1, Strays: d.Strays(), Partitions: parts}
	if free, total, err := d.Space(); err == nil && total > 0 {
		out.Free, out.Total = m.opts.Logs.Retired.Waiting.Usable(d, free, total), total
	}
	out.Journal = extensions.JournalInfo{CommitMs: disk.SyncStats().RecentCommit.Milliseconds(), Damage: d.JournalDamage()}
	out.Cordoned = d.Cordoned() && m.Image().Features.MetadataVersion().SupportsCordonedDirs()
	return out
}

// LogDirOf returns the path of the log directory that a partition is in. It is empty if this broker has no
// replica of the partition.
func (m *Manager) LogDirOf(tp ids.TopicPartition) string {
	p, err := m.Get(tp)
	if err != nil {
		return ""
	}
	if d := p.disk(); d != nil && d.Err() == nil {
		return d.Path
	}
	return ""
}
