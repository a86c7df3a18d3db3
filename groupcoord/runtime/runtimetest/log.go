// Package runtimetest provides an in-memory log and a manual clock. They are used to test the state
// machines that groupcoord/runtime runs. Appends can fail, commits can be delayed, and the log can be
// compacted like a Kafka log.
package runtimetest

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Log is an in-memory runtime.Log. The zero value is an empty log that commits every append at once.
type Log struct {
	mu         sync.Mutex
	partitions map[int32]*partition

	// Fail, if not nil, is called before each append. If it returns an error, the append fails with this
	// error.
	Fail func(partition int32) error
	// Hold, if true, keeps appended batches uncommitted until Commit is called.
	Hold bool
	// MaxBatch is the largest accepted batch in bytes; 0 means 1 MiB.
	MaxBatch int
	// OnCommit is called with each new high watermark. Unless Hold is set, every append is committed at
	// once, so Append also calls OnCommit.
	OnCommit func(partition int32, hw ids.Offset)
	// Blocked, if not nil, blocks all reads until this channel is closed.
	Blocked chan struct{}
}

type partition struct {
	batches []batch.View
	end, hw ids.Offset
}

func (l *Log) partition(p int32) *partition {
	if l.partitions == nil {
		l.partitions = map[int32]*partition{}
	}
	if l.partitions[p] == nil {
		l.partitions[p] = &partition{}
	}
	return l.partitions[p]
}

// Append implements runtime.Log.
func (l *Log) Append(p int32, epoch ids.LeaderEpoch, data []byte) (ids.Offset, error) {
	if l.Fail != nil {
		if err := l.Fail(p); err != nil {
			return 0, err
		}
	}
	l.mu.Lock()
	part := l.partition(p)
	v := batch.View(slices.Clone(data))
	v.SetBaseOffset(part.end)
	v.SetLeaderEpoch(epoch)
	part.batches = append(part.batches, v)
	part.end = v.NextOffset()
	end, hold := part.end, l.Hold
	l.mu.Unlock()
	if !hold {
		l.Commit(p)
	}
	return end, nil
}

// AppendMarker implements runtime.Log.
func (l *Log) AppendMarker(p int32, epoch ids.LeaderEpoch, data []byte, _ *runtime.Marker) (ids.Offset, error) {
	return l.Append(p, epoch, data)
}

// Truncate removes all batches whose base offset is the given offset or later, as a follower does when
// it truncates its log.
func (l *Log) Truncate(p int32, end ids.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	part := l.partition(p)
	part.batches = slices.DeleteFunc(part.batches, func(v batch.View) bool { return v.BaseOffset() >= end })
	part.end, part.hw = end, min(part.hw, end)
}

// Commit commits everything that was appended to a partition.
func (l *Log) Commit(p int32) {
	l.mu.Lock()
	part := l.partition(p)
	part.hw = part.end
	hw := part.hw
	l.mu.Unlock()
	if l.OnCommit != nil {
		l.OnCommit(p, hw)
	}
}

// Read implements runtime.Log.
func (l *Log) Read(p int32, from ids.Offset, maxBytes int) ([]byte, error) {
	if l.Blocked != nil {
		<-l.Blocked
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return Cut(l.partition(p).batches, from, maxBytes), nil
}

// Cut returns the batches that are the answer to a read at a given offset. These are all batches that
// end after this offset, up to a total of maxBytes. The first of them is returned even if it is larger
// than maxBytes.
func Cut(batches []batch.View, from ids.Offset, maxBytes int) (out []byte) {
	for _, v := range batches {
		if v.NextOffset() <= from {
			continue
		}
		if len(out) > 0 && len(out)+len(v) > maxBytes {
			break
		}
		out = append(out, v...)
	}
	return out
}

// Bounds implements runtime.Log.
func (l *Log) Bounds(p int32) (end, hw ids.Offset, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	part := l.partition(p)
	return part.end, part.hw, nil
}

// MaxBatchBytes implements runtime.Log.
func (l *Log) MaxBatchBytes(int32) int {
	if l.MaxBatch == 0 {
		return 1 << 20
	}
	return l.MaxBatch
}

// Appends returns the number of batches of a partition.
func (l *Log) Appends(p int32) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.partition(p).batches)
}

// Record is one record of the log.
type Record struct {
	Offset     ids.Offset
	Timestamp  int64
	Key, Value []byte
}

// Records returns all records of a partition, in order, without control records.
func (l *Log) Records(p int32) []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []Record
	for _, v := range l.partition(p).batches {
		if v.IsControl() {
			continue
		}
		recs, err := v.Records(nil, 1<<30)
		if err != nil {
			panic(err)
		}
		for _, r := range recs {
			out = append(out, Record{r.Offset, r.Timestamp, slices.Clone(r.Key), slices.Clone(r.Value)})
		}
	}
	return out
}

// AppendRaw appends a batch that the shard did not write, such as a marker of another
// broker.
func (l *Log) AppendRaw(p int32, v batch.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	part := l.partition(p)
	v.SetBaseOffset(part.end)
	part.batches = append(part.batches, v)
	part.end = v.NextOffset()
	part.hw = part.end
}

// Compact keeps only the last record of each key, in batches of one record each. It keeps control
// batches, and removes the tombstones for which the function `drop` returns true.
func (l *Log) Compact(p int32, drop func(Record) bool) {
	all := l.Records(p)
	last := map[string]ids.Offset{}
	for _, r := range all {
		last[string(r.Key)] = r.Offset
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	part := l.partition(p)
	part.batches = slices.DeleteFunc(part.batches, func(v batch.View) bool { return !v.IsControl() })
	for _, r := range all {
		if last[string(r.Key)] == r.Offset && (r.Value != nil || drop == nil || !drop(r)) {
			part.batches = append(part.batches, single(r))
		}
	}
	slices.SortFunc(part.batches, func(a, b batch.View) int { return int(a.BaseOffset() - b.BaseOffset()) })
}

func single(r Record) batch.View {
	b := batch.NewBuilder(batch.Options{BaseOffset: r.Offset})
	b.Append(r.Timestamp, r.Key, r.Value, nil)
	v, err := b.Bytes()
	if err != nil {
		panic(err)
	}
	return v
}

// DeleteRecords removes the batches that end before the given offset.
func (l *Log) DeleteRecords(p int32, before ids.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	part := l.partition(p)
	part.batches = slices.DeleteFunc(part.batches, func(v batch.View) bool { return v.NextOffset() <= before })
	return nil
}
