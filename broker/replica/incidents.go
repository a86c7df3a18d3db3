package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// incident is a kind of event in which a partition loses records or redundancy.
type incident uint8

const (
	committedRemoved incident = iota
	acknowledgedRemoved
	unacknowledgedRemoved
	logRestarted
	logReplaced
	topicIDLost
	strayLog
	followerRemoved
	isrShrank
	copyFailed
	segmentsMissing
	folderMissing
	segmentsRefilled
	refillFailed
	recordsLost
	incidentKinds
)

// incidentLines has the line in the server's log for each kind. Kinds that occur in orderly restarts have the level INFO.
var incidentLines = [incidentKinds]struct {
	level zapcore.Level
	text  string
}{
	committedRemoved: {zap.ErrorLevel, "Committed records were truncated and are lost, because the leader does not " +
		"have them: it was elected uncleanly, or has lost files. A copy is kept in " +
		"a stray directory, unless the topic allows unclean elections"},
	acknowledgedRemoved: {zap.WarnLevel, "Truncated records that the leader does not have; they may have been " +
		"acknowledged, with acks=1 or before an unclean election"},
	unacknowledgedRemoved: {zap.InfoLevel, "Truncated records that the leader does not have; " +
		"this broker had not acknowledged them"},
	logRestarted: {zap.WarnLevel, "A follower's log was fully truncated, and restarts at the leader's " +
		"log start offset: the leader has already deleted the records that the follower needed next"},
	logReplaced: {zap.WarnLevel, "The log directory of a replica no longer exists; " +
		"the replica begins with an empty log in another directory"},
	topicIDLost: {zap.WarnLevel, "The topic id of a log was lost in a crash; " +
		"the log is kept as a stray, and its records are copied from the leader"},
	strayLog: {zap.WarnLevel, "Found a log that is not assigned to this broker, and no other complete copy " +
		"is known; it is kept as a stray: if the directory is not removed " +
		"automatically and the topic has all its records, delete it"},
	followerRemoved: {zap.WarnLevel, "Shrinking the ISR, because a follower is lagging, " +
		"or its disk has failed or is full"},
	isrShrank: {zap.InfoLevel, "Shrinking the ISR, because the controller has removed " +
		"a broker that is shutting down or fenced"},
	copyFailed: {zap.WarnLevel, "Cannot copy a partition from its leader; retrying"},
	segmentsMissing: {zap.WarnLevel, "Records are missing, because segment files were removed or " +
		"shortened; they will be copied from any replica that has them"},
	folderMissing: {zap.WarnLevel, "Records are missing, because the directory of a partition was " +
		"removed; they will be copied if another replica is the leader"},
	segmentsRefilled: {zap.InfoLevel, "Missing records were copied from other replicas"},
	refillFailed: {zap.ErrorLevel, "Records are missing and cannot be copied, so readers stop before them: stop the broker, and put the files back or delete " +
		".gregor-segments*.deleted in the partition's directory to continue without them"},
	recordsLost: {zap.ErrorLevel, "Records are lost, because their files were removed or replaced; the partition " +
		"continues without them: produce them again from their source, and delete " +
		logdir.LossFile + " in the log directory"},
}

const (
	// incidentWindow is the time in which the incidents of one kind are collected for one line.
	incidentWindow = 500 * time.Millisecond
	// maxNamedPartitions is the maximum number of partitions that a line names.
	maxNamedPartitions = 10
)

// incidents counts incidents and logs them, with one line for many partitions.
type incidents struct {
	log                 *zap.Logger
	partitions, records [incidentKinds]atomic.Int64

	mu      sync.Mutex // guards pending; no other lock is acquired while mu is held
	pending [incidentKinds]*incidentGroup
}

// incidentGroup is the content of one line.
type incidentGroup struct {
	partitions, records int64
	names               []string
	first               []zap.Field // details of the first partition
}

// add records an incident that has removed the given number of records. The line has the details of the first incident.
func (in *incidents) add(kind incident, tp ids.TopicPartition, records int64, details ...zap.Field) {
	in.partitions[kind].Add(1)
	in.records[kind].Add(records)
	if !in.log.Core().Enabled(incidentLines[kind].level) {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	g := in.pending[kind]
	if g == nil {
		g = &incidentGroup{first: details}
		in.pending[kind] = g
		time.AfterFunc(incidentWindow, func() { in.write(kind) })
	}
	g.partitions++
	g.records += records
	if len(g.names) < maxNamedPartitions {
		g.names = append(g.names, tp.String())
	}
}

// write logs the pending incidents of one kind.
func (in *incidents) write(kind incident) {
	in.mu.Lock()
	g := in.pending[kind]
	in.pending[kind] = nil
	in.mu.Unlock()
	if g == nil {
		return
	}
	fields := []zap.Field{zap.Int64("count", g.partitions), zap.Strings("partitions", g.names)}
	if g.records > 0 {
		fields = append(fields, zap.Int64("records", g.records))
	}
	if len(g.first) > 0 {
		fields = append(fields, zap.Dict("first", g.first...))
	}
	in.log.Log(incidentLines[kind].level, incidentLines[kind].text, fields...)
}

// flush logs all pending incidents.
func (in *incidents) flush() {
	for kind := range incidentKinds {
		in.write(kind)
	}
}

// Losses counts what the replicas of this broker have lost since its start.
type Losses struct {
	// Committed, Acknowledged and Unacknowledged are the offsets that truncations have removed. Acknowledged counts those
	// that were not known to be committed, but may have been acknowledged.
	Committed, Acknowledged, Unacknowledged int64
	// Logs is the number of logs that were emptied, replaced or set aside as strays.
	Logs int64
}

// Losses returns the counts of this broker.
func (m *Manager) Losses() Losses {
	in := &m.incidents
	l := Losses{Committed: in.records[committedRemoved].Load(), Acknowledged: in.records[acknowledgedRemoved].Load(), Unacknowledged: in.records[unacknowledgedRemoved].Load()}
	for _, kind := range []incident{logRestarted, logReplaced, strayLog} {
		l.Logs += in.partitions[kind].Load()
	}
	return l
}

// noteShrinkLocked records the replicas that have left the ISR of a partition that this broker leads. `was` is the former
// ISR, and `proposed` is the ISR that this leader had requested, or nil.
func (p *Partition) noteShrinkLocked(reg *image.Partition, was, proposed []ids.NodeID, brokers *image.Cluster) {
	var left []int32
	kind := isrShrank
	for _, id := range was {
		if slices.Contains(reg.ISR, id) || !reg.Has(id) {
			continue
		}
		left = append(left, int32(id))
		dir, _ := reg.DirectoryOf(id)
		if b := brokers.Broker(id); proposed != nil && !slices.Contains(proposed, id) || b != nil && !b.DirectoryOnline(dir) {
			kind = followerRemoved
		}
	}
	if left != nil {
		p.m.incidents.add(kind, p.TP(), 0, zap.Int32s("removed", left), zap.Int("in_sync", len(reg.ISR)), zap.Int("replicas", len(reg.Replicas)))
	}
}
