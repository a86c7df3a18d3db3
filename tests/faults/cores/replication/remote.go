package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/remote"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// remoteStore is the object store and the metadata topic of tiered storage. Neither loses anything.
type remoteStore struct {
	objects   map[ids.UUID]*storedSegment
	records   []catalog.Record
	catalog   *catalog.Catalog // of all records
	copies    uint64
	awayUntil int64 // the store refuses all requests until this time
}

type storedSegment struct {
	batches           []batch.View
	producers, epochs []byte
}

func (r *remoteStore) write(record catalog.Record) {
	r.records = append(r.records, record)
	r.catalog.Apply(&record, ids.NoOffset)
}

// read calls f for the batches from an offset on, until it returns false or the pieces have a gap. It returns the offset at
// which it has stopped.
func (r *remoteStore) read(pieces []catalog.Piece, from, to ids.Offset, f func(batch.View) bool) ids.Offset {
	for _, p := range pieces {
		if p.To <= from || p.From > from || r.objects[p.ID] == nil {
			continue
		}
		for _, v := range r.objects[p.ID].batches {
			if v.NextOffset() <= from || v.BaseOffset() >= min(p.To, to) {
				continue
			}
			if from = v.NextOffset(); !f(v) {
				return from
			}
		}
	}
	return from
}

// tieredConfigs returns the settings of a tiered topic.
func (s *simulation) tieredConfigs() (list []kmsg.CreateTopicsRequestTopicConfig) {
	for _, c := range [][2]string{{"remote.storage.enable", "true"}, {"segment.ms", "2000"}, {"segment.jitter.ms", "1500"},
		{"local.retention.ms", fmt.Sprint(s.between(1, 3000))}, {"local.retention.bytes", fmt.Sprint(s.between(1, 10_000))}} {
		list = append(list, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
	}
	return list
}

func (s *simulation) loseStore() {
	s.remote.awayUntil = s.now + s.between(100, 5000)
	s.log("the object store is away until %d", s.remote.awayUntil)
}

func (s *simulation) storeAway() bool { return s.now < s.remote.awayUntil && !s.recovering }

// tier replaces broker/tier in one process. It makes the same decisions of package catalog, on a catalog that may lag.
type tier struct {
	*node
	catalog *catalog.Catalog
	applied int // number of records
	roles   map[catalog.Partition]ids.LeaderEpoch
	copying map[catalog.Partition]bool
}

func (n *node) startTier() {
	t := &tier{node: n, catalog: catalog.New(), roles: map[catalog.Partition]ids.LeaderEpoch{}, copying: map[catalog.Partition]bool{}}
	n.replicas.SetRemote(t)
	n.every(200, t.work)
}

func (t *tier) catchUp() {
	for ; t.applied < len(t.s.remote.records); t.applied++ {
		record := t.s.remote.records[t.applied]
		t.catalog.Apply(&record, ids.NoOffset)
	}
}

func (t *tier) work() {
	if t.s.chance(0.5) {
		t.catchUp()
	}
	for _, tp := range t.s.plan.partitions() {
		if p, err := t.replicas.Get(tp); err == nil && t.registered && p.Tiered() {
			if state, err := p.TierState(); err == nil {
				t.refresh(p, &state)
			}
		}
	}
}

func (t *tier) refresh(p *replica.Partition, state *replica.TierState) {
	id := p.RemoteID()
	if epoch, known := t.roles[id]; !known || epoch != state.Epoch {
		t.catchUp()
		t.roles[id] = state.Epoch
	}
	l := t.catalog.Log(id.Key())
	r := catalog.Replica{Epoch: state.Epoch, LogStart: state.LogStart, LocalStart: state.LocalStart, LastStable: state.LastStable, End: state.End, Epochs: state.Epochs}
	if state.Doubt != integrity.NoDoubt {
		if !r.EndsBefore(l.Newest()) { // otherwise the checker reports a leader without the committed batches
			_, _ = p.ContinueRemote(state.Epoch, partlog.RemotePart{})
		}
		return
	}
	for _, s := range state.Segments {
		timestamp, _, err := state.SegmentTimes(s.Base)
		if err != nil {
			return
		}
		r.Segments = append(r.Segments, catalog.Local{Base: s.Base, Next: s.Next, Size: s.Size, Timestamp: timestamp})
	}
	view := l.View(state.Epochs, nil)
	copied := view.Copied(&r)
	p.SetCopied(state, copied, copied)
	mayUpload := p.May(authority.Upload, state.Epoch) == nil
	if backlog := r.Backlog(copied, catalog.Policy{}, t.wall()); mayUpload && backlog.Due && backlog.Stable && !t.copying[id] {
		t.copy(p, state, backlog.Oldest)
	}
	if state.Leads && state.Epoch == t.s.checker.latestEpoch(partitionID{id.TopicID, id.Partition}) && !t.s.storeAway() {
		for _, e := range l.Garbage(view, &r, func(ids.UUID) bool { return false }) {
			t.s.remote.write(catalog.Updated(e.Segment, catalog.DeleteStarted, t.id, t.wall()))
			delete(t.s.remote.objects, e.ID)
			t.s.remote.write(catalog.Updated(e.Segment, catalog.DeleteFinished, t.id, t.wall()))
		}
	}
	if log, _, open := t.logs.Partition(id.TopicPartition); open && !t.failing && t.s.chance(0.5) {
		err := log.Flush()
		if err == nil {
			_, err = log.ApplyRetention(t.wall(), p.HighWatermark())
		}
		if err != nil {
			fail("broker %d, %v: local retention: %v", t.id, id.TopicPartition, err)
		}
	}
}

// copy uploads a segment. The record that finishes the copy may arrive after another broker has become the leader.
func (t *tier) copy(p *replica.Partition, state *replica.TierState, local catalog.Local) {
	files, err := p.OpenSealed(local.Base)
	if err != nil {
		return
	}
	defer files.Close()
	data, stored := make([]byte, local.Size), &storedSegment{producers: files.Producers, epochs: files.Epochs}
	for _, err = files.Log.ReadAt(data, 0); err == nil && len(data) > 0; {
		var v batch.View
		v, data, err = batch.Next(data)
		stored.batches = append(stored.batches, v)
	}
	if err != nil {
		fail("broker %d, %v: segment %d: %v", t.id, p.TP(), local.Base, err)
	}
	store, epoch := t.s.remote, state.Epoch
	seg := &catalog.Segment{Partition: p.RemoteID(), Start: local.Base, Last: local.Next - 1, Size: local.Size, Broker: t.id,
		Epochs: catalog.EpochsOf(state.Epochs, local.Base, local.Next)}
	store.copies++
	binary.BigEndian.PutUint64(seg.ID[:], store.copies)
	store.write(catalog.Started(seg))
	t.copying[seg.Partition] = true
	t.later(t.s.between(1, 300), func() {
		if t.s.storeAway() || p.May(authority.Lead, epoch) != nil {
			delete(t.copying, seg.Partition)
			return
		}
		store.objects[seg.ID] = stored
		delay := t.s.between(1, 20)
		if t.s.chance(0.05) {
			delay = t.s.between(20, 5000)
		}
		t.s.after(delay, func() {
			t.s.log("broker %d has copied %v from %d to %d", t.id, p.TP(), seg.Start, seg.Last)
			store.write(catalog.Updated(seg, catalog.CopyFinished, t.id, 0))
			t.catchUp()
			delete(t.copying, seg.Partition)
		})
	})
}

// Read implements replica.Remote. It reports no aborted transactions, because the consumers do not filter.
func (t *tier) Read(p *replica.Partition, o remote.ReadOptions) (b remote.Batches, err error) {
	if _, loaded := t.roles[p.RemoteID()]; !loaded || t.s.storeAway() {
		return b, replica.ErrRemoteFailed
	}
	view := t.catalog.Log(p.RemoteID().Key()).View(p.EpochHistory(), nil)
	b.End = t.s.remote.read(view.Pieces, o.From, o.LocalStart, func(v batch.View) bool {
		b.Bytes = append(b.Bytes, v...)
		return len(b.Bytes) < o.MaxBytes
	})
	if len(b.Bytes) == 0 { // the leader has deleted them, and this follower does not know the new log start
		return b, replica.ErrRemoteFailed
	}
	return b, nil
}

// StateBefore implements replica.Remote.
func (t *tier) StateBefore(_ context.Context, p *replica.Partition, offset ids.Offset, epoch ids.LeaderEpoch) (next ids.Offset, producers, epochs []byte, err error) {
	t.catchUp()
	seg := t.catalog.Log(p.RemoteID().Key()).Find(offset, epoch)
	if seg == nil || t.s.storeAway() {
		return 0, nil, nil, replica.ErrRemoteFailed
	}
	stored := t.s.remote.objects[seg.ID]
	t.tasks.Sleep(nil, nil, time.Duration(t.s.between(1, 500))*time.Millisecond)
	t.s.log("broker %d has the state of %v at %d", t.id, p.TP(), seg.Last+1)
	t.s.remoteStarts++
	return seg.Last + 1, stored.producers, stored.epochs, nil
}

// OffsetForTimestamp implements replica.Remote. No client searches by time.
func (*tier) OffsetForTimestamp(context.Context, *replica.Partition, int64, ids.Offset, ids.Offset) (partlog.TimestampOffset, bool, error) {
	return partlog.TimestampOffset{}, false, errors.ErrUnsupported
}

// MaxTimestampOffset implements replica.Remote.
func (*tier) MaxTimestampOffset(context.Context, *replica.Partition, ids.Offset, ids.Offset) (partlog.TimestampOffset, bool, error) {
	return partlog.TimestampOffset{}, false, errors.ErrUnsupported
}

// Changed implements replica.Remote. The next call of work sees the change.
func (*tier) Changed(*replica.Partition) {}

// remoteBatches returns the batches in [from, to) that a replica with this history finds in remote storage. It fails unless
// they are complete, and the committed ones.
func (c *checker) remoteBatches(n *node, id partitionID, history []epochs.Entry, from, to ids.Offset) (out []batchRef) {
	if from >= to {
		return nil
	}
	store, h := c.s.remote, c.history(id)
	view := store.catalog.Log(ids.TopicIDPartition{Topic: id.topic, Partition: id.index}).View(history, nil)
	end := store.read(view.Pieces, from, to, func(v batch.View) bool {
		b := refOf(v)
		if out = append(out, b); h.find(b.base) != b {
			fail("broker %d, partition %d: remote storage has batch %+v, but %+v was committed", n.id, id.index, b, h.find(b.base))
		}
		return true
	})
	if end < to {
		fail("broker %d, partition %d: the local log starts at %d, and remote storage lacks offset %d in the epochs %v", n.id, id.index, to, end, history)
	}
	return out
}
